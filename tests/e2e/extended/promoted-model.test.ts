/**
 * Servers on `transformers` follow the tag `prod` at guests, while a second version is staged, tried, moved in and
 * moved out again. MinIO is off from the canary until cron's load.
 *
 * Each answer has to equal that of one version in a local directory. The servers of a node share one `HF_HOME`
 * throughout, and at each move of the tag some are between their small files and their weights.
 */
import { existsSync } from 'node:fs';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { SnapshotStatus } from '../../../src/contract/values.ts';
import { Cluster } from '../../support/cluster.ts';
import type { Peer } from '../../support/peer-process.ts';
import { requires } from '../../support/requires.ts';
import { runInside } from '../../unit/cli/support/run-inside.ts';
import { principalOf } from '../fault/doors.ts';
import { NO_FUSE } from '../fuse/folder.ts';
import { openSite, RUN, said } from '../fuse/run-site.ts';
import { minioMissing, startMinio } from './support/minio.ts';
import { Uploader } from './support/real-store.ts';

const PYTHON = resolve('.cache/hub-libraries/bin/python');
const PROGRAM = [PYTHON, resolve('tests/e2e/extended/support/served-model.py')];
const NO_PYTHON = existsSync(PYTHON)
  ? undefined
  : 'run tests/e2e/extended/install-hub-libraries.sh';
/** Without bytecode, each server would compile the libraries again. */
const PYTHON_SETTINGS = {
  HF_HUB_DISABLE_TELEMETRY: '1',
  HF_HUB_DISABLE_PROGRESS_BARS: '1',
  PYTHONDONTWRITEBYTECODE: undefined,
};

const NAME = 'acme/chat';
const PATH = `s3://models/${NAME}`;
const POOL = 'pool=gpu';
const PROBE_PAUSE_MS = 100;

type Version = 'v1' | 'v2';
/** A server that is started by the tag's own name stays on one version only while the tag does. */
type Way = 'commit' | 'run --hub' | 'run --mount' | 'name of the tag';

async function ringload(peer: Peer, token: string, ...words: string[]) {
  const env = { RINGLOAD_PEER: peer.restUrl, RINGLOAD_TOKEN: token };
  const { exitCode, stdout, stderr } = await runInside(words, { env });
  if (exitCode !== 0) throw new Error(`ringload ${words.join(' ')}: ${stdout}${stderr}`);
  return { value: stdout.trim(), text: stdout + stderr };
}

/** @returns the reason if the guest is not ready */
async function probe(guest: Peer, snapshot: string): Promise<string> {
  const response = await fetch(`${guest.restUrl}/readyz?path=${PATH}&snapshot=${snapshot}`, {
    headers: { authorization: 'Bearer server' },
  });
  const text = await response.text();
  return response.ok ? 'ready' : text;
}

requires(minioMissing() ?? NO_PYTHON ?? NO_FUSE)(
  'a model is staged, tried and moved in and out of prod, and no server gets a mixture',
  async (t) => {
    t.timeout(900_000);
    await using minio = await startMinio();
    await using site = await openSite();
    using bucket = new Uploader(minio, 'models');
    await bucket.createBucket();
    const maker = await site.launch([...PROGRAM, 'make', '.'], {
      ...PYTHON_SETTINGS,
      HF_HUB_OFFLINE: '1',
    });
    const principals = [
      principalOf('admin', 'admin'),
      principalOf('publisher', 'load', [PATH]),
      principalOf('server', 'read', [PATH]),
    ];
    await writeFile(site.at('access.yaml'), JSON.stringify(principals), { mode: 0o600 });
    await using cluster = await Cluster.start({
      token: 'admin',
      mounts: [`s3://models,endpoint=${minio.endpoint},credentials=env:ID:SECRET`],
      args: ['--guest-label', POOL, '--hf-repositories', 's3://models'],
      cacheCapacity: '128MiB',
      env: {
        ID: minio.accessKeyId,
        SECRET: minio.secretAccessKey,
        RINGLOAD_ACCESS_FILE: site.at('access.yaml'),
      },
    });
    const addGuest = () => cluster.addGuest('--label', POOL);
    const [first, second] = [await addGuest(), await addGuest()];
    const [, printed = ''] = await said(maker, /^answers: (.*)$/m);
    const answers = JSON.parse(printed) as Record<Version, unknown>;
    t.notDeepEqual(answers.v1, answers.v2);

    const publisher = (...words: string[]) => ringload(cluster.peers[0]!, 'publisher', ...words);
    const upload = async (version: Version): Promise<void> => {
      for (const name of await readdir(site.at(version)))
        await bucket.put(`${NAME}/${name}`, await readFile(site.at(`${version}/${name}`)));
    };
    const snapshots = async () => {
      const { value } = await publisher('snapshot', 'list', PATH, '--json');
      const all = (JSON.parse(value) as { snapshots: SnapshotStatus[] }).snapshots;
      return all.map(({ id, current }) => ({ id, current }));
    };
    const untilReady = async (guest: Peer, ...names: string[]): Promise<void> => {
      for (const name of names) {
        const isReady = async () => (await probe(guest, name)) === 'ready';
        await cluster.waitFor(isReady, `${name} at guest ${guest.index}`);
      }
    };

    const commandOf = async (guest: Peer, way: Way, tag: string, own: string) => {
      const serve = [...PROGRAM, 'serve'];
      const run = [...RUN, '--cluster', '--load', `${PATH},snapshot=${tag}`];
      if (way === 'run --hub') return [...run, '--hub', '--', ...serve, NAME];
      if (way === 'run --mount') return [...run, '--mount', own, '--', ...serve, own];
      if (way === 'name of the tag') return [...serve, NAME, tag];
      const commit = await ringload(guest, 'server', 'snapshot', 'resolve', PATH, tag, '--commit');
      return [...serve, NAME, commit.value];
    };
    const running: (() => Promise<void>)[] = [];
    let startCount = 0;
    /** @returns the rest of the start, once the server has its small files */
    const begin = async (guest: Peer, way: Way, tag: string, version: Version) => {
      const own = `server-${++startCount}`;
      const server = await site.launch(await commandOf(guest, way, tag, own), {
        ...PYTHON_SETTINGS,
        RINGLOAD_PEER: guest.restUrl,
        RINGLOAD_TOKEN: 'server',
        HF_HOME: site.at(`hf-${guest.index}`),
        ...(way !== 'run --hub' && { HF_ENDPOINT: `${guest.restUrl}/hf`, HF_TOKEN: 'server' }),
        GO: `${own}.go`,
      });
      await said(server, /^has the small files/m);
      return async (): Promise<void> => {
        await site.touch(`${own}.go`);
        const [, port] = await said(server, /^listens at (\d+)\./m);
        const check = async (): Promise<void> => {
          const answer: unknown = await (await fetch(`http://127.0.0.1:${port}`)).json();
          t.deepEqual(answer, answers[version], `${own}, by ${way}\n${server.logs()}`);
        };
        running.push(check);
        await check();
      };
    };
    const start = async (...how: Parameters<typeof begin>) => (await begin(...how))();
    const after = async (event: string): Promise<void> => {
      for (const check of running) await check();
      t.log(`${event}: ${running.length} servers have answered`);
    };
    const moveDuringStarts = async (from: Version, to: string): Promise<void> => {
      const begun = await Promise.all([
        begin(first, 'commit', 'prod', from),
        begin(second, 'run --hub', 'prod', from),
        begin(second, 'run --mount', 'prod', from),
      ]);
      await publisher('snapshot', 'tag', PATH, 'prod', to, '--move');
      await Promise.all(begun.map((finish) => finish()));
    };

    await upload('v1');
    await publisher('load', PATH, '--snapshot', '--replicas', '2');
    await publisher('snapshot', 'tag', PATH, 'prod', '--on', POOL);
    const published = await snapshots();
    const v1 = published[0]!.id;
    for (const guest of [first, second]) await untilReady(guest, 'prod');
    const probed = [first, second];
    const probes = new Set<string>();
    const probing = new AbortController();
    t.teardown(() => probing.abort());
    const probesEnded = (async () => {
      while (!probing.signal.aborted) {
        for (const guest of probed) probes.add(await probe(guest, 'prod').catch(String));
        await delay(PROBE_PAUSE_MS);
      }
    })();
    await Promise.all([
      start(first, 'run --hub', 'prod', 'v1'),
      start(second, 'name of the tag', 'prod', 'v1'),
    ]);
    await after('the start');

    await upload('v2');
    await publisher('load', PATH, '--snapshot', '--tag', 'v2', '--stage', '--on', POOL);
    for (const guest of [first, second]) await untilReady(guest, 'v2');
    const staged = await snapshots();
    t.like(staged, [published[0], { current: false }]);

    await minio.turnOff();
    await start(first, 'commit', 'v2', 'v2');
    await after('the canary');

    await moveDuringStarts('v1', 'v2');
    await Promise.all([
      start(first, 'run --hub', 'prod', 'v2'),
      start(second, 'name of the tag', 'prod', 'v2'),
    ]);
    await after('the move of prod');

    const third = await addGuest();
    await untilReady(third, 'prod', v1);
    probed.push(third);
    await start(third, 'commit', 'prod', 'v2');
    await after('a new guest');

    await moveDuringStarts('v2', v1);
    await Promise.all([
      start(first, 'run --hub', 'prod', 'v1'),
      start(second, 'name of the tag', 'prod', 'v1'),
      start(third, 'commit', 'prod', 'v1'),
    ]);
    await after('the move back');

    await minio.turnOn();
    const cron = await publisher('load', PATH, '--snapshot');
    t.regex(cron.text, /has published nothing/);
    t.deepEqual(await snapshots(), staged);
    await Promise.all([
      start(first, 'commit', 'prod', 'v1'),
      start(second, 'name of the tag', 'main', 'v1'),
    ]);
    await after("cron's load");
    probing.abort();
    await probesEnded;
    t.deepEqual([...probes], ['ready']);
  },
);
