/**
 * `huggingface_hub` reads the versions of an own model into a cache directory that it has used with the previous
 * release, during the upgrade and after it. `install-hub-clients.sh` installs the library.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, rename, utimes, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { jobTokenOf } from '../../../src/auth/job-credentials.ts';
import { choiceOf } from '../../../src/base/model/snapshots/chosen-snapshots.ts';
import type { SnapshotStatus } from '../../../src/contract/values.ts';
import { cleanEnvironment } from '../../support/child.ts';
import { Cluster, DEFAULT_PROGRAM } from '../../support/cluster.ts';
import type { Peer } from '../../support/peer-process.ts';
import { requires } from '../../support/requires.ts';
import { tempFolder } from '../../support/temp-folder.ts';
import { TestHub } from '../../support/test-hub.ts';
import { runInside } from '../../unit/cli/support/run-inside.ts';
import { principalOf } from '../fault/doors.ts';
import { missingFor, PREVIOUS, releasedProgram } from '../released/releases.ts';
import { replace } from '../released/upgrade-steps.ts';

const PYTHON = resolve('.cache/hub-clients/bin/python');
const SCRIPT = resolve('tests/e2e/extended/support/own-models.py');
const NO_CLIENT = existsSync(PYTHON) ? undefined : 'run tests/e2e/extended/install-hub-clients.sh';
const ID = 'acme/chat';
/** Only the shards of the third version are large enough for xet. */
const XET_BYTES = 100_000;

const shardsOf = (version: number): string[] => [`v${version}-1`, `v${version}-2`];

requires(NO_CLIENT ?? missingFor(PREVIOUS))(
  'own models: the real client gets each version, with a used cache and across the upgrade',
  async (t) => {
    t.timeout(900_000);
    await using folder = await tempFolder('own-models');
    await using hub = await TestHub.start();
    const store = join(folder.path, 'store');
    const root = `file://${store}/${ID}`;
    /** The shards have one size and one time, and so one version. */
    const write = async (version: number, id = ID): Promise<void> => {
      await mkdir(join(store, id), { recursive: true });
      for (const [at, start] of shardsOf(version).entries()) {
        const file = join(store, id, `shard-${at + 1}`);
        await writeFile(file, start.padEnd(version === 3 ? 2 * XET_BYTES : 100));
        await utimes(file, 1e9 + version, 1e9 + version);
      }
    };
    await write(1);
    const accessFile = join(folder.path, 'access.yaml');
    const principals = [
      principalOf('admin', 'admin'),
      principalOf('server', 'read', [root]),
      principalOf('public', 'read', ['hf://acme']),
    ];
    await writeFile(accessFile, JSON.stringify(principals), { mode: 0o600 });
    await using cluster = await Cluster.start({
      peers: 2,
      program: releasedProgram(PREVIOUS),
      token: 'admin',
      args: ['--guest-label', 'role=serve'],
      mounts: [`file://${store},inodes=ignore`, `hf://acme,endpoint=${hub.url}`],
      env: {
        RINGLOAD_ACCESS_FILE: accessFile,
        RINGLOAD_CLUSTER_SECRET: 'the-secret-of-own-models',
        RINGLOAD_HF_REPOSITORIES: `file://${store}`,
        RINGLOAD_HF_XET_THRESHOLD_BYTES: XET_BYTES,
      },
    });
    const [old, first] = cluster.peers as [Peer, Peer];
    const asAdmin = { RINGLOAD_PEER: first.restUrl, RINGLOAD_TOKEN: 'admin' };
    const admin = async (...words: string[]): Promise<string> => {
      const { exitCode, stdout, stderr } = await runInside(words, { env: asAdmin });
      if (exitCode !== 0) throw new Error(stderr);
      return stdout;
    };
    const client = async (peer: Peer, words: string[], more: Record<string, string> = {}) => {
      const env = cleanEnvironment({
        HF_ENDPOINT: `${peer.restUrl}/hf`,
        HF_HOME: join(folder.path, 'used'),
        HF_TOKEN: 'server',
        HF_HUB_DISABLE_TELEMETRY: '1',
        HF_HUB_DISABLE_PROGRESS_BARS: '1',
        HF_HUB_DISABLE_XET: '0',
        HF_HUB_ETAG_TIMEOUT: '60',
        ...more,
      });
      const { stdout } = await promisify(execFile)(PYTHON, [SCRIPT, ...words], { env });
      return JSON.parse(stdout) as Record<string, string>;
    };
    const expectVersions = async (
      peer: Peer,
      versions: Record<string, number>,
      more?: Record<string, string>,
    ): Promise<void> => {
      const wanted = Object.entries(versions).map(([name, version]) => [name, shardsOf(version)]);
      const seen = await client(peer, [ID, ...Object.keys(versions)], more);
      t.deepEqual(seen, Object.fromEntries(wanted));
    };
    const newHome = (name: string) => ({ HF_HOME: join(folder.path, name) });

    await admin('load', root, '--snapshot', '--replicas', '2');
    await admin('snapshot', 'tag', root, 'v1');
    const { main: spoiled = '' } = await client(old, [ID, 'main']);
    t.is(spoiled[0], spoiled[1], 'the previous release has left one shard in place of both');

    t.log('one peer has this release');
    await replace(t, first, DEFAULT_PROGRAM);
    await write(2);
    await admin('load', root, '--snapshot', '--replicas', '2');
    const { main: v2 = '', v1 = '' } = await client(first, [ID]);
    await expectVersions(first, { v1: 1, main: 2, [v1]: 1 });
    t.truthy((await client(old, [ID]))['main']);
    hub.commit(ID, { 'shard-1': 'evil', 'shard-2': 'evil' });
    hub.requests.length = 0;
    await expectVersions(first, { main: 2 }, newHome('mixed'));

    t.log('all have it, and a guest lacks the setting');
    await replace(t, old, DEFAULT_PROGRAM);
    await write(3);
    await cluster.waitFor(
      () => admin('load', root, '--snapshot', '--tag', 'next', '--stage').catch(() => undefined),
      'the new cluster format',
    );
    await write(1, 'acme/staged');
    await admin('load', `file://${store}/acme/staged`, '--snapshot', '--tag', 'next', '--stage');
    await admin('snapshot', 'tag', root, 'prod', 'v1');
    await admin('snapshot', 'tag', root, 'v1', 'v1', '--on', 'role=serve');
    const guest = await cluster.newGuest('--hf-repositories', '', '--label', 'role=serve');
    guest.program = DEFAULT_PROGRAM;
    await guest.start();
    const probe = () => guest.api.json('GET', `/readyz?path=${root}&snapshot=v1`);
    const untilCopied = () =>
      cluster.waitFor(() => probe().then(Boolean, () => false), 'v1 at the guest');
    await untilCopied();
    const { snapshots } = JSON.parse(await admin('snapshot', 'list', root, '--json')) as {
      snapshots: SnapshotStatus[];
    };
    const { id } = snapshots[0]!;
    await expectVersions(guest, { main: 2, prod: 1, next: 3, [id]: 1, [v2]: 2 });
    const staged = await client(guest, ['acme/staged', 'next', 'main'], { HF_TOKEN: 'admin' });
    t.deepEqual<unknown, unknown>(staged['next'], shardsOf(1));
    t.regex(String(staged['main']), /^RevisionNotFoundError/);
    const refused = await client(guest, [ID, 'main'], { ...newHome('public'), HF_TOKEN: 'public' });
    t.true(refused['main']?.includes(`public may not use '${root}'`), refused['main']);

    t.log('a tag moves between the HEAD of a file and its GET');
    const move = [process.execPath, DEFAULT_PROGRAM, 'snapshot', 'tag', root, 'prod', '--move'];
    const during = {
      ...newHome('raced'),
      ...asAdmin,
      BEFORE_GET: JSON.stringify(move),
    };
    t.is<unknown, unknown>(await client(guest, [ID, 'prod'], during), 'v1-1');
    await expectVersions(guest, { prod: 2, v1: 1 }, newHome('raced'));

    t.log('a job, and no store');
    await rename(store, `${store}-away`);
    const job = jobTokenOf({ own: 'server', snapshots: choiceOf({ root, id }) });
    await expectVersions(old, { main: 1, prod: 2, next: 3 }, { ...newHome('job'), HF_TOKEN: job });
    await expectVersions(guest, { main: 2, prod: 2, v1: 1 });

    t.log('the guest alone');
    await Promise.all([old.kill(), first.kill()]);
    await guest.stop();
    await guest.start();
    await untilCopied();
    await expectVersions(guest, { [v1]: 1, v1: 1 }, newHome('alone'));
    t.deepEqual(
      hub.requests.filter(({ url }) => /chat|staged/.test(url)),
      [],
    );
  },
);
