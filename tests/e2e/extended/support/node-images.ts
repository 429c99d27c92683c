/**
 * The images of the emulated nodes. All have the files of the project's image. Under emulation containerd
 * would need many minutes to hash and unpack them, so the archive's layer has one empty file, and each node
 * mounts a drive with the real files over that layer.
 */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { packageVersion } from '../../../../src/cli/commands/version.ts';
import { ContainerImage } from './container-image.ts';

const run = promisify(execFile);

export const PAUSE_IMAGE = 'registry.example/pause:1';
const PATH = 'PATH=/usr/local/bin:/usr/sbin:/usr/bin';
/** The training of `train.yaml`: it reads a file at the S3 port, with the variables of its pod. */
const TRAINING = `#!/bin/sh
curl --fail --silent --show-error --aws-sigv4 aws:amz:us-east-1:s3 --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \\
  "$AWS_ENDPOINT_URL/datasets/train/0"
`;

/** Writes an archive for `ctr images import`, and the drive. */
export async function writeImages(archive: string, drive: string): Promise<void> {
  const work = `${drive}.work`;
  await mkdir(work);
  const { root, settings } = await ContainerImage.build(work);
  await run('mke2fs', ['-q', '-t', 'ext4', '-O', '^has_journal', '-d', root, drive, '1G']);

  const layer = async (name: string, text: string) => {
    const file = `${name}.tar`;
    await writeFile(join(work, name), text, { mode: 0o755 });
    await run('tar', ['--create', '--file', file, name], { cwd: work });
    const hash = createHash('sha256').update(await readFile(join(work, file)));
    return { file, digest: `sha256:${hash.digest('hex')}` };
  };
  const base = await layer('files-are-on-the-drive', '');
  const images = [
    {
      names: ['latest', await packageVersion()].map((tag) => `registry.example/ringload:${tag}`),
      config: {
        User: settings.user,
        Env: [PATH, ...Object.entries(settings.env).map(([name, value]) => `${name}=${value}`)],
        WorkingDir: settings.workdir,
        Entrypoint: settings.entrypoint,
        Cmd: settings.command,
        Volumes: Object.fromEntries(settings.volumes.map((path) => [path, {}])),
      },
    },
    { names: [PAUSE_IMAGE], config: { User: '65535', Cmd: ['/usr/bin/sleep', 'infinity'] } },
    { names: ['debian:13-slim'], config: { Env: [PATH] } },
    {
      names: ['registry.example/trainer:latest'],
      config: { Env: [`${PATH}:/`] },
      layers: [base, await layer('python3', TRAINING)],
    },
  ];
  const manifest = [];
  for (const [index, { names, config, layers = [base] }] of images.entries()) {
    const rootfs = { type: 'layers', diff_ids: layers.map(({ digest }) => digest) };
    const text = JSON.stringify({ os: 'linux', architecture: 'amd64', config, rootfs });
    await writeFile(join(work, `${index}.json`), text);
    manifest.push({
      Config: `${index}.json`,
      RepoTags: names,
      Layers: layers.map((it) => it.file),
    });
  }
  await writeFile(join(work, 'manifest.json'), JSON.stringify(manifest));
  await run('sh', ['-c', 'tar --create --file "$0" *.json *.tar', archive], { cwd: work });
  await rm(work, { recursive: true });
}
