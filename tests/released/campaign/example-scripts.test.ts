/**
 * Users have copies of the previous release's examples. These start their jobs at peers of this build, with
 * the command of either version.
 */
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parse } from 'yaml';
import type { SnapshotStatus } from '../../../src/contract/values.ts';
import { as } from '../../fault/callers.ts';
import { principalOf } from '../../fault/doors.ts';
import { type FileSet, Stage } from '../../fault/stage.ts';
import { run } from '../../fuse/folder.ts';
import { DEFAULT_PROGRAM } from '../../support/cluster.ts';
import { requires } from '../../support/requires.ts';
import { tempFolder } from '../../support/temp-folder.ts';
import { missingFor, PREVIOUS, releasedProgram, unpack } from '../releases.ts';
import { replace } from '../upgrade-steps.ts';

const test = requires(missingFor(PREVIOUS));
const SCRIPTS = ['train.sh', 'train.sbatch', 'train.yaml'] as const;
const PRINCIPALS = [
  principalOf('admin', 'admin'),
  principalOf('publisher', 'load'),
  { ...principalOf('trainer', 'load', ['s3://origin']), maxKept: '64MiB' },
];
/** The job: it prints the digest of what the cluster serves for a file. */
const JOB = `#!/bin/sh
curl --silent --fail --get --oauth2-bearer "$RINGLOAD_TOKEN" --data-urlencode "path=$1" \\
  "$RINGLOAD_PEER/v1/files/content" | sha256sum
`;

/** What kubelet does with `train.yaml`: its init container, and after a success the job. */
async function podScriptOf(manifest: string): Promise<string> {
  type Job = { spec: { template: { spec: { initContainers: [{ args: string[] }] } } } };
  const [{ args }] = (parse(await readFile(manifest, 'utf8')) as Job).spec.template.spec
    .initContainers;
  const words = args.join(' ').replace('s3://datasets/train', '"$1"');
  return `#!/usr/bin/env bash\nringload ${words} && exec "\${@:2}"\n`;
}

test('example scripts: those of the previous release start their job during and after an upgrade', async (t) => {
  t.timeout(900_000);
  await using folder = await tempFolder('examples');
  const examples = join(folder.path, 'deploy/examples');
  unpack(PREVIOUS, ['deploy/examples', 'deploy/kubernetes/train.yaml'], folder.path);
  const podScript = await podScriptOf(join(folder.path, 'deploy/kubernetes/train.yaml'));
  await writeFile(join(examples, 'train.yaml'), podScript, { mode: 0o755 });
  await writeFile(join(folder.path, 'job'), JOB, { mode: 0o755 });
  const commands = { current: DEFAULT_PROGRAM, released: releasedProgram(PREVIOUS) };
  for (const [name, program] of Object.entries(commands)) {
    await mkdir(join(folder.path, name));
    const text = `#!/bin/sh\nexec '${process.execPath}' '${program}' "$@"\n`;
    await writeFile(join(folder.path, name, 'ringload'), text, { mode: 0o755 });
  }
  const accessFile = join(folder.path, 'access.yaml');
  await writeFile(accessFile, JSON.stringify(PRINCIPALS), { mode: 0o600 });
  await using stage = await Stage.open({
    peers: 2,
    program: commands.released,
    token: 'admin',
    env: { RINGLOAD_ACCESS_FILE: accessFile },
  });
  const { cluster, origin } = stage;
  const [upgraded, last] = cluster.peers;
  const publisher = as('publisher', upgraded);

  /** By path, the digest of its first file. */
  const published = new Map<string, string>();
  const start = (command: string, script: string, { path, keys: [key] }: FileSet) =>
    run([join(examples, script), path, join(folder.path, 'job'), `s3://origin/${key}`], {
      deadlineS: 300,
      env: {
        PATH: `${join(folder.path, command)}:${process.env['PATH']}`,
        RINGLOAD_PEER: upgraded!.restUrl,
        RINGLOAD_TOKEN: 'trainer',
      },
    });
  /** The job has to run on the published version of its file, from a snapshot. */
  const expectStart = async (
    command: string,
    script: string,
    files: FileSet,
    when: string,
    madeBy = 'trainer',
  ) => {
    const { code, stdout, stderr } = await start(command, script, files);
    const what = `${script} with the ${command} command, ${when}: ${stdout}${stderr}`;
    t.is(code, 0, what);
    t.true(stdout.endsWith(`${published.get(files.path)}  -\n`), what);
    const { snapshots } = await publisher.json<{ snapshots: SnapshotStatus[] }>(
      'GET',
      `/v1/snapshots?path=${files.path}`,
    );
    const expected = { madeBy, fileCount: files.keys.length };
    t.like(
      snapshots.find(({ current }) => current),
      expected,
      what,
    );
  };
  const add = (): FileSet => {
    const files = stage.addFiles({ count: 2, sizeBytes: 1000 });
    published.set(files.path, origin.expectedSha256(files.keys[0]!));
    return files;
  };
  const overwrite = ({ keys: [key] }: FileSet): void => void origin.objects.put(key!, 1000);

  const old = add();
  await expectStart('released', 'train.sh', old, 'before the upgrade');
  for (const peer of [upgraded!, last!]) {
    await replace(t, peer, DEFAULT_PROGRAM);
    await stage.restore();
    for (const command of Object.keys(commands)) {
      for (const script of SCRIPTS) {
        overwrite(old);
        await expectStart(command, script, old, `after the upgrade of peer ${peer.index}`);
      }
    }
  }

  for (const command of Object.keys(commands)) {
    const fresh = add();
    await expectStart(command, 'train.sh', fresh, 'on a path that is not cached');
    await expectStart(command, 'train.sh', fresh, 'without a change');

    // The load gets a warning, which must not become a part of the job's id.
    const sample = add();
    const thin = { path: sample.path, snapshot: true, replicas: 1 };
    await cluster.waitForState((await publisher.submit(thin)).jobId, 'SUCCEEDED');
    await expectStart(command, 'train.sh', sample, 'after a load with one copy', 'publisher');

    const { code, stdout } = await start(command, 'train.sh', { ...add(), path: 's3://origin/no' });
    t.not(code, 0);
    t.notRegex(stdout, / {2}-$/m, 'no job starts after a load that has failed');
  }
});
