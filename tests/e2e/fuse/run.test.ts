/** `ringload run`, with real peers and mounts. The hosts of a job are addresses of loopback. */
import { randomBytes } from 'node:crypto';
import { mkdir, readFile, truncate, writeFile } from 'node:fs/promises';
import { ownCpus } from '../../../src/cli/run/hosts/cpus.ts';
import { SEGMENT_PATH } from '../../../src/transfer/peers/segment-request.ts';
import { inCampaignWith } from '../../support/campaign.ts';
import type { Child } from '../../support/child.ts';
import { requires } from '../../support/requires.ts';
import { TestHub } from '../../support/test-hub.ts';
import { waitFor } from '../../support/wait-for.ts';
import { NO_FUSE } from './folder.ts';
import { after, openSite, said } from './run-site.ts';

const test = requires(NO_FUSE);
const further = inCampaignWith(NO_FUSE);
const SAME = 'diff -r "$M" copy && echo same';
/** Scripts tell that they run. */
const STARTED = 'echo "started $RINGLOAD_PEER $RINGLOAD_TOKEN"';

further('run: two jobs share a host, not their data; signals are for the command', async (t) => {
  await using site = await openSite();
  const flags = ['--cache-dir', 'kept'];
  const traps = `trap 'echo usr1' USR1; trap '${after('go')}; ${SAME}; exit 7' TERM`;
  // Settings of a standing cluster do not open the job's peer.
  const env = { RINGLOAD_ACCESS_METRICS: 'open', RINGLOAD_CLUSTER_SECRET_OPTIONAL: 'true' };
  const [first, second] = await Promise.all([
    site.start('1', flags, `${traps}; sleep 600 & ${STARTED}; ${after('never')}`, env),
    site.start('2', flags, `sleep 600 & ${SAME}; ${STARTED}; wait`),
  ]);
  const [, peer, token = ''] = await said(first, /^started (\S+) (\S+)$/m);
  const [, , otherToken] = await said(second, /^same\nstarted (\S+) (\S+)$/m);
  const get = (target: string, bearer?: string) =>
    fetch(`http://${peer}${target}`, {
      headers: bearer === undefined ? {} : { authorization: `Bearer ${bearer}` },
    });
  for (const target of ['/metrics', `/v1/files/content?path=${site.store.root}/file%201`]) {
    const statuses = [undefined, otherToken, token].map(
      async (each) => (await get(target, each)).status,
    );
    t.deepEqual(await Promise.all(statuses), [401, 401, 200]);
  }
  const { members } = (await (await get('/v1/cluster', token)).json()) as {
    members: { dataEndpoint: string; s3Endpoint?: string }[];
  };
  t.is(members[0]!.s3Endpoint, undefined);
  t.is((await fetch(`${members[0]!.dataEndpoint}${SEGMENT_PATH}?index=0`)).status, 401);
  t.false(site.processes().some(({ words }) => words.includes(token)));

  second.kill('SIGKILL');
  const isOfSecond = (text: string): boolean => text.includes('mnt-2');
  await waitFor(async () => !(await site.leftovers()).some(isOfSecond), { what: 'its end' });

  // As a scheduler that signals every process of a job.
  await site.store.stop();
  const own = site.processes().filter(({ words }) => words.startsWith(process.execPath));
  site.signal('SIGUSR1', own);
  await said(first, /^usr1$/m);
  site.signal('SIGTERM', own);
  await site.touch('go');
  t.is((await first.exited).code, 7, first.logs());
  t.regex(first.logs(), /^same$/m);
  t.notRegex(first.logs(), /Debugger|ringload:[^]*ringload:/);
  t.regex(
    first.logs(),
    /\nringload: the program that uses \S+:\/\S+ waited \d+% of the time: .*\n?$/,
  );
  await site.untilClean();

  // The kept cache spares the store. Then all processes are killed, and the next job cleans up.
  await site.store.start();
  const { sentBytes } = site.store;
  await said(await site.start('3', flags, `${SAME}; exec sleep 600`), /^same$/m);
  t.is(site.store.sentBytes, sentBytes);
  site.signal('SIGSTOP');
  site.signal('SIGKILL');
  await waitFor(() => site.processes().length === 0, { what: 'all to be dead' });
  t.is((await site.leftovers()).length, 2, 'the dead mount and the workspace');
  site.store.damage?.('file 3');
  const failed = await site.start('4', [], STARTED, { RINGLOAD_LOAD_TASK_RETRY_MAX_COUNT: '0' });
  t.not((await failed.exited).code, 0);
  t.regex(failed.logs(), /ringload: the load has failed: .*file 3/);
  t.notRegex(failed.logs(), /started/);
  await site.untilClean();
});

test('run: the tasks of a step have one cluster, which stays for the last of them', async (t) => {
  await using site = await openSite();
  const task = (node: number, local: number, script: string): Promise<Child> =>
    site.start(
      String(node),
      [],
      script,
      {
        ...{ SLURM_JOB_ID: '1', SLURM_STEP_ID: '0', SLURM_STEP_NUM_NODES: '2' },
        ...{ SLURM_STEP_TASKS_PER_NODE: '2,1', SLURMD_NODENAME: `127.0.0.${node + 1}` },
        ...{ SLURM_NODEID: String(node), SLURM_LOCALID: String(local) },
      },
      node === 0 && local === 0 ? ['taskset', '-c', String(parseInt(ownCpus()))] : [],
    );
  const [late, sibling, first] = await Promise.all([
    task(1, 0, `${STARTED}; ${after('read')}; ${SAME}`),
    task(0, 1, `${after('go')}; ${SAME}`),
    task(0, 0, 'exit 5'),
  ]);
  t.is((await first.exited).code, 5, first.logs());
  t.regex(first.logs(), /SUCCEEDED.* 2 peers/);
  const [, scheme, peer] = await said(late, /^started (\w+:\/\/)?(\S+) /m);
  t.regex(await (await fetch(`http://${peer}/healthz`)).text(), /with TLS only/);
  t.is(scheme, 'https://');
  const servers = site.processes().filter(({ words }) => / serve | fuse run daemon/.test(words));
  t.deepEqual(
    servers.map(({ pid }) => /Cpus_allowed_list:\s*(\S+)/.exec(site.procText(pid, 'status'))?.[1]),
    Array.from({ length: 4 }, ownCpus),
    'the CPUs of all tasks, and not those of the first',
  );
  await site.store.stop();
  await site.touch('go');
  await said(sibling, /^same$/m);
  await said(first, /the cache stays for the other hosts/);
  await site.touch('read');
  for (const job of [late, sibling]) t.is((await job.exited).code, 0, job.logs());
  t.regex(late.logs(), /^same$/m);
  await said(first, /^ringload: .* waited /m);
  await site.untilClean();
});

further('run: a host of a list that cannot start ends the job on all hosts', async (t) => {
  await using site = await openSite();
  await site.touch('file');
  const hosts = ['--hosts', '127.0.0.1,127.0.0.2', '--job', 'test', '--host'];
  const jobs = await Promise.all([
    site.start('1', [...hosts, '127.0.0.1'], STARTED),
    site.start('/../file', [...hosts, '127.0.0.2'], STARTED),
  ]);
  t.deepEqual(await Promise.all(jobs.map(async ({ exited }) => (await exited).code)), [75, 2]);
  t.regex(jobs[0].logs(), /127.0.0.2 has left the job: --mount: create .*not a directory/);
  for (const job of jobs) t.notRegex(job.logs(), /started/);
  await site.untilClean();
});

further('run: tasks or hosts whose options differ are all refused', async (t) => {
  await using site = await openSite();
  const task = (local: number): Promise<Child> =>
    site.start(String(local), [], STARTED, {
      ...{ SLURM_JOB_ID: '2', SLURM_STEP_ID: '0', SLURM_STEP_NUM_NODES: '1', SLURM_NODEID: '0' },
      ...{ SLURM_STEP_TASKS_PER_NODE: '2', SLURM_LOCALID: String(local) },
    });
  const hosts = ['--hosts', '127.0.0.1,127.0.0.2', '--job', 'test', '--host'];
  const jobs = await Promise.all([
    task(0),
    task(1),
    site.start('a', [...hosts, '127.0.0.1'], STARTED),
    site.start('b', [...hosts, '127.0.0.2', '--replicas', '2'], STARTED),
  ]);
  t.deepEqual(
    await Promise.all(jobs.map(async ({ exited }) => (await exited).code)),
    [2, 2, 75, 2],
  );
  t.regex(jobs[1].logs(), /the tasks of a job need the same options.*mnt-0.*mnt-1/);
  t.regex(
    jobs[2].logs(),
    /the hosts of a job need the same options, but they differ in replicas \(\w+ and 2\);/,
  );
  for (const job of jobs) t.notRegex(job.logs(), /started/);
  await site.untilClean();
});

further(
  'run: in 8 GiB of addresses a job stays on its snapshot, saves, and reads the hub',
  async (t) => {
    await using site = await openSite();
    await using hub = await TestHub.start();
    hub.commit('org/model', { 'config.json': 'loaded' });
    hub.commit('org/other', { 'config.json': 'read through' });
    hub.commit('org/own', { 'config.json': 'of a stranger' });
    await mkdir(site.at('org/own'), { recursive: true });
    await writeFile(site.at('org/own/config.json'), 'of the job');
    const large = randomBytes(30_000_000);
    await site.store.put('large', large);
    await writeFile(site.at('copy/large'), large);
    await mkdir(site.at('saved'));
    const flags = [
      ...[
        '--snapshot',
        '--hub',
        '--load',
        `hf://org/model,endpoint=${hub.url}`,
        '--mount',
        'mnt-hub',
      ],
      ...['--load', `file://${site.at('org/own')}`, '--mount', 'mnt-own'],
      ...['--write', `file://${site.at('saved')}`, '--write-mount', 'mnt-out'],
      '--max-log-pause=90s',
    ];
    const script = `${STARTED}; ${after('go')}; ${SAME}
    for name in model other own; do
      curl -fsSL -H "Authorization: Bearer $HF_TOKEN" "$HF_ENDPOINT/org/$name/resolve/main/config.json"; echo
    done
    grep -q '"logPauseMaxMs":90000' mnt-out/~ringload-status &&
    cp copy/large mnt-out/new && mv mnt-out/new mnt-out/step-1 && echo done >> mnt-out/log`;
    const limit = (gibibytes: number): string[] => ['prlimit', `--as=${gibibytes * 2 ** 30}`];
    const job = await site.start('1', flags, script, {}, limit(8));
    await said(job, /^started/m);
    await site.store.put('file 1', Buffer.from('newer'));
    await site.store.put('new', Buffer.from('newer'));
    await site.store.delete('file 2');
    await writeFile(site.at('org/own/config.json'), 'newer');
    await site.touch('go');
    t.is((await job.exited).code, 0, job.logs());
    t.regex(job.logs(), /^same\nloaded\nread through\nof the job$/m);
    t.true(large.equals(await readFile(site.at('saved/step-1'))));
    t.is(await readFile(site.at('saved/log'), 'utf8'), 'done\n');
    await site.untilClean();

    const refused = await site.start('2', [], STARTED, {}, limit(3));
    t.is((await refused.exited).code, 78);
    t.regex(refused.logs(), /address space is limited to 3072 MiB.*ulimit -v/);
  },
);

further('run: the end waits for a log, and names one that the store does not take', async (t) => {
  await using site = await openSite();
  const saving = async (name: string, script: string): Promise<Child> => {
    await mkdir(site.at(name));
    const flags = ['--write', `file://${site.at(name)}`, '--write-mount', `mnt-out-${name}`];
    return site.start(name, flags, script, { O: `mnt-out-${name}`, STORE: name });
  };
  const loseLog = 'exec 3>> $O/log; mv $STORE $STORE-away; echo line >&3; echo "pid $$"';
  const [failed, succeeded] = await Promise.all([
    saving('failed', `${loseLog}; exit 3`),
    saving('succeeded', loseLog),
  ]);
  const [, pid] = await said(succeeded, /^pid (\d+)$/m);
  // Its exit waits for the log, but far less than the 15 minutes of other calls.
  await waitFor(() => site.procText(Number(pid), 'stat') === '', {
    what: 'its command to end',
    deadlineMs: 90_000,
  });
  // A signal shortens the wait, once `run` knows that the command has ended.
  const signalling = setInterval(() => succeeded.kill('SIGTERM'), 200);
  // One that comes while `run` itself exits would replace its exit code.
  await said(succeeded, /waited 10s/).finally(() => clearInterval(signalling));
  t.is((await failed.exited).code, 3, failed.logs());
  t.is((await succeeded.exited).code, 6, succeeded.logs());
  for (const job of [failed, succeeded])
    t.regex(job.logs(), /ringload: waited 10s in vain for the store to take file:.*ed\/log/);
  await site.untilClean();
});

further(
  'run: a process that outlives the command may finish its file, or fails the job',
  async (t) => {
    await using site = await openSite();
    await mkdir(site.at('saved'));
    const flags = ['--write', `file://${site.at('saved')}`, '--write-mount', 'mnt-out'];
    const script = `(while kill -0 $$ 2>/dev/null; do sleep 0.1; done; sleep 0.2; echo last) | tee mnt-out/tee &
    (echo half; sleep 600) | tee mnt-out/cut >/dev/null &
    until [ -s mnt-out/cut ]; do sleep 0.1; done`;
    const job = await site.start('1', flags, script);
    t.is((await job.exited).code, 1, job.logs());
    t.is(await readFile(site.at('saved/tee'), 'utf8'), 'last\n');
    t.deepEqual(job.logs().match(/(?<=last changes to file:.*\/saved\/)\w+(?= are lost)/g), [
      'cut',
    ]);
    await site.untilClean();
  },
);

further(
  'run: the command and a mount that takes writes end with the steward, and the job fails',
  async (t) => {
    await using site = await openSite();
    await mkdir(site.at('saved'));
    const flags = ['--write', `file://${site.at('saved')}`, '--write-mount', 'mnt-out'];
    const job = await site.start('1', flags, `trap 'exit 0' TERM; ${STARTED}; ${after('never')}`);
    await said(job, /^started/m);
    const named = (pattern: RegExp) => site.processes().filter(({ words }) => pattern.test(words));
    site.signal('SIGKILL', named(/ run-steward/));
    await waitFor(() => named(/ fuse | serve /).length === 0, { what: 'peer and mounts to end' });
    t.is((await job.exited).code, 70, job.logs());
    t.regex(job.logs(), /run-steward' has died/);
    await site.untilClean();
  },
);

further(
  'run: a host whose command fails leaves its part of a snapshot to the others',
  async (t) => {
    await using site = await openSite();
    const flags = ['--snapshot', '--hosts', '127.0.0.1,127.0.0.2', '--job', 'test', '--host'];
    const [staying, failing] = await Promise.all([
      site.start('1', [...flags, '127.0.0.1'], `${STARTED}; ${after('go')}; ${SAME}`),
      site.start('2', [...flags, '127.0.0.2'], `${after('fail')}; exit 3`),
    ]);
    await said(staying, /^started/m);
    await site.touch('fail');
    t.is((await failing.exited).code, 3, failing.logs());
    await site.store.put('new', Buffer.from('newer'));
    await site.touch('go');
    t.is((await staying.exited).code, 0, staying.logs());
    t.regex(staying.logs(), /^same$/m);
    await site.untilClean();
  },
);

further('run: a failed start names the cause and the way out', async (t) => {
  await using site = await openSite();
  const failure = async (flags: string[], env = {}, prefix: string[] = []): Promise<string> => {
    const job = await site.start('1', flags, STARTED, env, prefix);
    t.not((await job.exited).code, 0);
    return job.logs();
  };
  const script = 'mount -t tmpfs -o size=1m full "$TMPDIR" && exec "$@"';
  const inFull = ['unshare', '--map-root-user', '--mount', 'sh', '-c', script, 'sh'];
  t.regex(
    await failure(['--cache-dir', 'kept'], {}, inFull),
    /TMPDIR .* is full.*another directory/,
  );

  await mkdir(site.at('huge'));
  await site.touch('huge/file');
  await truncate(site.at('huge/file'), 300 * 2 ** 20);
  const huge = ['--load', `file://${site.at('huge')}`, '--mount', 'mnt-huge'];
  t.regex(await failure(huge), /has 128 MiB: raise --cache-size, or .* --fit/);
  await site.untilClean();
});

further('run: a command that only looks into its mount is told how to use the cache', async (t) => {
  await using site = await openSite();
  const job = await site.start('1', [], 'test -d mnt-1');
  t.is((await job.exited).code, 0, job.logs());
  t.regex(job.logs(), /did not use the cache.*Let it read from \S*mnt-1/);
  await site.untilClean();
});

further('run: on hosts with TLS, the clients of the hub need no authority', async (t) => {
  await using site = await openSite();
  await using hub = await TestHub.start();
  hub.commit('org/model', { 'config.json': 'loaded' });
  const flags = ['--hub', '--load', `hf://org/model,endpoint=${hub.url}`, '--job', 'test'];
  const script = `${SAME} && curl -fsS --cacert "$RINGLOAD_CA_FILE" "$RINGLOAD_PEER/readyz" >/dev/null &&
    curl -fsSL -H "Authorization: Bearer $HF_TOKEN" "$HF_ENDPOINT/org/model/resolve/main/config.json"`;
  const hosts = ['127.0.0.1', '127.0.0.2'];
  const jobs = await Promise.all(
    hosts.map((host, at) => {
      const own = ['--mount', `mnt-hub-${at}`, '--hosts', hosts.join(), '--host', host];
      return site.start(String(at), [...flags, ...own], script);
    }),
  );
  for (const job of jobs) {
    t.is((await job.exited).code, 0, job.logs());
    t.regex(job.logs(), /^same\n[^]*^loaded/m);
  }
  await site.untilClean();
});
