/** A directory is published again and again, and read in every way of `one-snapshot/table.ts`, in a job and outside. */
import { mkdir, readFile } from 'node:fs/promises';
import { existsSync } from 'node:fs';
import type { WorkerServices } from '../../../../src/http/alluxio/worker/directory.ts';
import { requires } from '../../../support/requires.ts';
import { waitFor } from '../../../support/wait-for.ts';
import { runInside } from '../../../unit/cli/support/run-inside.ts';
import { routesOf } from '../../../unit/http/rest/route-table.ts';
import { PACKAGE_HOME } from '../../extended/support/python-tests.ts';
import { keyOf, principalOf } from '../../fault/doors.ts';
import { NO_FUSE } from '../../fuse/folder.ts';
import { after, openSite, RUN, said } from '../../fuse/run-site.ts';
import { copies, doors, ops, peers, stage, trainer, viewer } from './cluster.ts';
import { Reader } from './one-snapshot/reader.ts';
import { MANY_FILES, MODEL, NAMES, NO_FILES, ONE_FILE, ROOT } from './one-snapshot/table.ts';

const NO_PYTHON = existsSync(PACKAGE_HOME)
  ? undefined
  : 'the Python package: run tests/e2e/extended/install-python-package.sh';
const FIRST_BYTES = 30_000;

requires(undefined)('one snapshot: the table has a row for each route that reads files', (t) => {
  const worker = { port: 'worker', worker: { port: () => 1 } as WorkerServices } as const;
  const rowOf = (route: string): string =>
    route
      .replace(/^HEAD/, 'GET')
      .replace('/:org/:name', '/:name')
      .replace(/\/hf\/(?:datasets|kernels|spaces)/, '/hf');
  const reading = [...routesOf(), ...routesOf(worker)]
    .map(rowOf)
    .filter((it) => !NO_FILES.test(it));
  const rows = Object.keys({ ...ONE_FILE, ...MANY_FILES }).filter((it) => /^[A-Z]+ \S+$/.test(it));
  t.deepEqual([...new Set(reading)].sort(), rows.sort());
});

requires(NO_FUSE ?? NO_PYTHON)(
  'one snapshot: by every protocol and client, in a job and outside',
  async (t) => {
    t.timeout(400_000);
    const admin = async (...words: string[]): Promise<void> => {
      const env = { RINGLOAD_PEER: peers[0].restUrl, RINGLOAD_TOKEN: 'admin' };
      const { exitCode, stderr } = await runInside(words, { env });
      if (exitCode !== 0) throw new Error(stderr);
    };
    let [newest, current] = [FIRST_BYTES, 0];
    const publish = async (): Promise<void> => {
      current = ++newest;
      for (const name of NAMES)
        stage.origin.objects.put(`${ROOT}/${name}`.slice('s3://origin/'.length), current);
      await admin('load', ROOT, '--snapshot', '--replicas', '3');
    };
    const publishModel = async (): Promise<void> => {
      const files = NAMES.map((name) => [name, Buffer.alloc(current, name)] as const);
      doors.hub.commit(MODEL.slice('hf://'.length), Object.fromEntries(files));
      await admin('load', MODEL, '--snapshot');
    };
    await publish();
    await publishModel();
    const ofJob = current;

    const principal = principalOf('researcher', 'load', ['s3://origin/own', MODEL, copies]);
    await doors.admit([ops, viewer, trainer, principal]);
    t.teardown(() => doors.admit([ops, viewer, trainer]));
    const statuses = (token = ''): Promise<number[]> =>
      Promise.all(
        peers.map(async ({ restUrl }) => {
          const response = await fetch(`${restUrl}/v1/whoami`, {
            headers: { authorization: `Bearer ${token}` },
          });
          return response.text().then(() => response.status);
        }),
      );
    const until = (status: number, token?: string) =>
      waitFor(async () => (await statuses(token)).every((each) => each === status), {
        what: `the status ${status}`,
      });
    await until(200, 'researcher');

    await using site = await openSite();
    await mkdir(site.at('scratch'));
    const { keyId, secret } = keyOf('researcher');
    // The cluster does not know its peers by this name.
    const given = {
      RINGLOAD_PEER: peers[0].restUrl,
      RINGLOAD_TOKEN: 'researcher',
      HF_ENDPOINT: `http://localhost:${peers[1].restPort}/hf`,
      HF_TOKEN: 'researcher',
      AWS_ENDPOINT_URL: `http://localhost:${new URL(peers[2].s3Url).port}`,
      AWS_ACCESS_KEY_ID: keyId,
      AWS_SECRET_ACCESS_KEY: secret,
      COPIES: copies,
    };
    const start = async (name: string, setting: string) => {
      const loads = [ROOT, MODEL].flatMap((path, at) => [
        '--load',
        path + setting,
        '--mount',
        `${name}-${at}`,
      ]);
      const script = `env > ${name}.env; echo "has begun"; ${after('end')}`;
      const job = await site.launch(
        [...RUN, '--cluster', ...loads, '--', 'sh', '-c', script],
        given,
      );
      await said(job, /^has begun/m);
      t.notRegex(job.logs(), /warning/);
      const lines = (await readFile(site.at(`${name}.env`), 'utf8')).matchAll(/^(\w+)=(.*)$/gm);
      const all = lines.map(([, key = '', value = '']) => [key, value] as const);
      const env = Object.fromEntries(all.filter(([key]) => key in given));
      return { job, env, mountpoint: site.at(`${name}-0`) };
    };
    const [inside, outside] = await Promise.all([
      start('inside', ''),
      start('outside', ',snapshot=none'),
    ]);
    t.deepEqual(outside.env, given);
    t.regex(inside.env['HF_TOKEN'] ?? '', /^hf_[A-Za-z0-9]{34,253}$/);

    let turn = 0;
    const readerOf = (
      { env, mountpoint }: typeof inside,
      meanwhile = async (): Promise<void> => {},
    ): Reader => {
      const client = doors.clientAt(peers[turn++ % peers.length]!);
      return new Reader({ client, env, mountpoint, scratch: site.at('scratch'), meanwhile });
    };
    const see = async (row: (typeof ONE_FILE)[string], reader: Reader): Promise<unknown> =>
      row(reader).then((sizes) => [...new Set([sizes].flat())], String);
    const readEachFile = async (): Promise<void> => {
      const follows = async () => (await ONE_FILE['a FUSE mount']!(readerOf(outside))) === current;
      await waitFor(follows, { what: 'the mount to follow' });
      for (const [name, row] of Object.entries(ONE_FILE)) {
        const seen = [await see(row, readerOf(outside)), await see(row, readerOf(inside))];
        t.deepEqual(seen, [[current], [ofJob]], name);
      }
    };

    for (const [name, row] of Object.entries(MANY_FILES)) {
      const before = current;
      const seen = [await see(row, readerOf(outside, publish)), await see(row, readerOf(inside))];
      t.deepEqual([...seen, current], [[before], [ofJob], before + 1], name);
    }
    await publishModel();
    await readEachFile();
    await publish();
    await publishModel();
    for (const path of [ROOT, MODEL]) await admin('snapshot', 'rollback', path);
    current--;
    await readEachFile();

    const twice = async (): Promise<void> => {
      await publish();
      await publish();
    };
    t.regex(
      String(await see(MANY_FILES['GET /v1/files/list']!, readerOf(outside, twice))),
      /list again from the start/,
    );

    const job = readerOf(inside);
    await t.throwsAsync(job.rest('/v1/files/content?path=s3://origin/other'), { message: / 403 / });
    await t.throwsAsync(job.s3('GET', '/origin/other'), { message: /AccessDenied/ });
    const withOwnSecret = readerOf({
      ...inside,
      env: { ...inside.env, AWS_SECRET_ACCESS_KEY: secret },
    });
    await t.throwsAsync(ONE_FILE['GetObject']!(withOwnSecret), {
      message: /SignatureDoesNotMatch/,
    });

    await site.touch('end');
    for (const each of [inside, outside])
      t.like(await each.job.exited, { code: 0 }, each.job.logs());
    await doors.admit([ops, viewer, trainer]);
    await until(401, inside.env['RINGLOAD_TOKEN']);
    await t.throwsAsync(job.s3('GET', '/'), { message: /InvalidAccessKeyId/ });
  },
);
