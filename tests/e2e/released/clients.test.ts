/** The clients of the previous release use a cluster of this build, and the other way round. */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import test from 'ava';
import type * as Package from '../../../src/index.ts';
import { Folder, NO_FUSE, run } from '../fuse/folder.ts';
import { Cluster, DEFAULT_PROGRAM } from '../../support/cluster.ts';
import { requires } from '../../support/requires.ts';
import { type TempFolder, tempFolder } from '../../support/temp-folder.ts';
import { waitFor } from '../../support/wait-for.ts';
import { folderOf, missingFor, nameOf, PREVIOUS, releasedProgram } from './releases.ts';

/** It has the libraries of the package. `PYTHONPATH` comes before the package that it has, too. */
const PYTHON = resolve('.cache/python-package/bin/python');
const NO_PYTHON = existsSync(PYTHON) ? undefined : 'tests/e2e/extended/install-python-package.sh';
const name = nameOf(PREVIOUS);
const SEGMENT_BYTES = 64 * 1024;
/** A store inside the live one. A mount keeps the places of files only where it need not ask at each read. */
const READ_ONLY = 'read-only';
const FILES = { large: randomBytes(3 * SEGMENT_BYTES + 1), small: randomBytes(100) };

let store: TempFolder;
let cluster: Cluster;
let peer: string;

test.before(async () => {
  store = await tempFolder('clients');
  await mkdir(join(store.path, READ_ONLY));
  cluster = await Cluster.start({
    peers: 2,
    mounts: [
      `file://${store.path},writes=live`,
      `file://${store.path}/${READ_ONLY},writes=refused`,
    ],
    cacheCapacity: '128MiB',
    env: { RINGLOAD_LOAD_SEGMENT_SIZE_BYTES: SEGMENT_BYTES },
  });
  peer = cluster.peers[0]!.advertisedAddress;
});

test.after.always(async () => {
  await cluster.stop();
  await store[Symbol.asyncDispose]();
});

/** A directory of the store with {@link FILES}. */
async function addDirectory(directory: string): Promise<{ local: string; path: string }> {
  const local = join(store.path, directory);
  await mkdir(local);
  for (const [file, bytes] of Object.entries(FILES)) await writeFile(join(local, file), bytes);
  return { local, path: `file://${local}` };
}

async function outputOf(words: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<string> {
  const { code, stdout, stderr } = await run(words, { env: { RINGLOAD_PEER: peer, ...env } });
  if (code !== 0) throw new Error(`${words.join(' ')} ended with ${code}: ${stdout}${stderr}`);
  return stdout;
}

requires(missingFor(PREVIOUS))(
  `clients of ${name}: the command loads, lists, copies and frees`,
  async (t) => {
    const program = releasedProgram(PREVIOUS);
    const command = (...words: string[]) => outputOf([process.execPath, program, ...words]);
    const { path } = await addDirectory(`command-${name}`);
    await using copy = await tempFolder('copy');
    await command('load', path, '--replicas', '2');
    t.regex(await command('job', 'list'), new RegExp(`SUCCEEDED.*command-${name}`));
    t.regex(await command('ls', path), /large[^]*small/);
    await command('get', '-r', path, join(copy.path, 'all'));
    t.true(FILES.large.equals(await readFile(join(copy.path, 'all/large'))));
    t.true((await command('cluster', 'status')).includes(peer));
    t.like(JSON.parse(await command('cache', 'free', path, '--json')), {
      files: 2,
      complete: true,
    });
  },
);

requires(missingFor(PREVIOUS))(`clients of ${name}: the npm package loads and reads`, async (t) => {
  const index = pathToFileURL(join(folderOf(PREVIOUS), 'dist/index.js'));
  const { RingloadClient } = (await import(index.href)) as typeof Package;
  const { path } = await addDirectory(`npm-${name}`);
  const client = new RingloadClient({ peers: [`http://${peer}`], timeoutMs: 60_000 });
  t.teardown(() => client.close());
  const { jobId } = await client.submit({ path, replicas: 2 });
  await waitFor(async () => (await client.job(jobId)).state === 'SUCCEEDED', {
    what: 'the load',
    deadlineMs: 60_000,
  });
  t.is((await client.cluster()).members.length, 2);
  t.like(await client.stat(`${path}/small`), { sizeBytes: FILES.small.length });
  t.is((await client.listFiles({ root: path, limit: 10 })).files.length, 2);
  const chunks: Buffer[] = [];
  for await (const chunk of (await client.openContent(`${path}/large`, {})).body)
    chunks.push(chunk as Buffer);
  t.true(FILES.large.equals(Buffer.concat(chunks)));
});

const PYTHON_SCRIPT = `
import pathlib, sys, ringload, ringload.fs
path, local = sys.argv[1:]
names = ["large", "small"]
paths = [f"{path}/{name}" for name in names]
stored = [pathlib.Path(local, name).read_bytes() for name in names]
assert ringload.load(path, replicas=2).wait()["state"] == "SUCCEEDED"
assert ringload.read_many(paths) == stored
fs = ringload.fs.RingloadFileSystem()
assert [entry["size"] for entry in fs.ls(path)] == [len(each) for each in stored]
assert fs.cat_file(paths[0], 70000, 140000) == stored[0][70000:140000]
print(ringload.__version__)`;

requires(NO_PYTHON ?? missingFor(PREVIOUS))(
  `clients of ${name}: the Python package loads, lists and reads`,
  async (t) => {
    const { path, local } = await addDirectory(`python-${name}`);
    const env = { PYTHONPATH: join(folderOf(PREVIOUS), 'python/src') };
    t.is(await outputOf([PYTHON, '-c', PYTHON_SCRIPT, path, local], env), `${PREVIOUS.version}\n`);
  },
);

/** Reads past the page cache until the daemon takes bytes from the regions of a peer. */
async function untilPlaced(folder: Folder, local: string): Promise<void> {
  const placedBytes = async () => (await folder.status()).counters.placedBytes;
  const script =
    'for name in large small; do dd if="$M/$name" iflag=direct bs=64k status=none | cmp - "$S/$name"; done';
  await waitFor(
    async () => {
      const before = await placedBytes();
      await folder.sh(script, { env: { S: local } });
      return (await placedBytes()) > before;
    },
    { what: 'reads from the regions', deadlineMs: 20_000 },
  );
}

requires(NO_FUSE ?? missingFor(PREVIOUS))(
  `a folder reads the cache of a peer of ${name} by itself`,
  async (t) => {
    const { path, local } = await addDirectory(`peer-${name}`);
    await using old = await Cluster.start({
      peers: 1,
      mounts: [path],
      program: releasedProgram(PREVIOUS),
    });
    await old.waitForState(await old.submit({ path }), 'SUCCEEDED');
    await using folder = await Folder.mount(old.peers[0]!.restUrl, path);
    await folder.sh('ls "$M"');
    await untilPlaced(folder, local);
    t.is((await folder.status()).counters.failedRequests, 0);
  },
);

requires(NO_FUSE ?? missingFor(PREVIOUS))(
  `mv works in a folder of a peer of ${name}`,
  async (t) => {
    const { path } = await addDirectory(`mv-${name}`);
    await using old = await Cluster.start({
      peers: 1,
      mounts: [`${path},writes=live`],
      program: releasedProgram(PREVIOUS),
    });
    await using folder = await Folder.mount(old.peers[0]!.restUrl, path, ['--write']);
    t.is(await folder.sh('cd "$M"; mv small moved; mv -n large kept; ls'), 'kept\nmoved\n');
  },
);

requires(NO_FUSE ?? missingFor(PREVIOUS))(
  `clients of ${name}: a folder lists, reads, writes, renames and removes`,
  async (t) => {
    const { path, local } = await addDirectory(`folder-${name}`);
    await cluster.waitForState(await cluster.submit({ path }), 'SUCCEEDED');
    const program = releasedProgram(PREVIOUS);
    await using folder = await Folder.mount(peer, path, ['--write'], { program });
    await folder.sh('diff -r "$M" "$S"', { env: { S: local } });
    await folder.sh('cp "$M/large" "$M/draft" && mv "$M/draft" "$M/copy" && rm "$M/small"');
    t.is(await folder.sh('ls "$M"'), 'copy\nlarge\n');
    t.true(FILES.large.equals(await readFile(join(local, 'copy'))));
  },
);

requires(NO_FUSE ?? missingFor(PREVIOUS))(
  `clients of ${name}: a folder reads the cache of a peer by itself`,
  async (t) => {
    const { path, local } = await addDirectory(`${READ_ONLY}/${name}`);
    await cluster.waitForState(await cluster.submit({ path }), 'SUCCEEDED');
    await using folder = await Folder.mount(peer, path, [], { program: releasedProgram(PREVIOUS) });
    await folder.sh('ls "$M"');
    await untilPlaced(folder, local);
    t.is((await folder.status()).counters.failedRequests, 0);
  },
);

requires(missingFor(PREVIOUS))(`a peer of ${name} loads by an age, as its date`, async (t) => {
  const { path } = await addDirectory(`age-${name}`);
  const program = releasedProgram(PREVIOUS);
  await using old = await Cluster.start({ peers: 1, mounts: [path], program });
  const load = [process.execPath, DEFAULT_PROGRAM, 'load', path, '--modified-after', '36h'];
  const env = { RINGLOAD_PEER: old.peers[0]!.advertisedAddress };
  t.regex(await outputOf([...load, '--snapshot'], env), /2 loaded[^]*modified after 2/);
});
