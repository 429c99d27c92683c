/** The ways in which a model server stays on one version: `run --cluster --hub`, and `snapshot resolve`. */
import test from 'ava';
import { freePort } from '../../../support/free-port.ts';
import { runInside } from '../../../unit/cli/support/run-inside.ts';
import { after, openSite, RUN, said } from '../../fuse/run-site.ts';
import { doors, peers, stage } from './cluster.ts';

const as = (token: string, ...words: string[]) =>
  runInside(words, { env: { RINGLOAD_PEER: peers[0].restUrl, RINGLOAD_TOKEN: token } });

async function admin(...words: string[]): Promise<void> {
  const { exitCode, stderr } = await as('admin', ...words);
  if (exitCode !== 0) throw new Error(stderr);
}

/** The size of its one file tells the version. */
async function publish(path: string, sizeBytes: number, tag?: string): Promise<void> {
  stage.origin.objects.put(`${path.slice('s3://origin/'.length)}/config.json`, sizeBytes);
  await admin('load', path, '--snapshot');
  if (tag) await admin('snapshot', 'tag', path, tag);
}

async function sizeAt(target: string): Promise<number> {
  const response = await fetch(peers[1].restUrl + target, {
    headers: { authorization: 'Bearer viewer' },
  });
  if (!response.ok) throw new Error(await response.text());
  return (await response.bytes()).length;
}

test.serial("run --cluster --hub: the hub's clients stay on the job's snapshot", async (t) => {
  const path = 's3://origin/own/served/chat';
  await publish(path, 101, 'prod');
  await publish(path, 102);
  await using site = await openSite();
  const read = `curl -fsS -H "Authorization: Bearer $HF_TOKEN" "$HF_ENDPOINT/served/chat/resolve/main/config.json" | wc -c`;
  const script = `echo "at $HF_ENDPOINT and $MODEL_ENDPOINT: $(${read})"; ${after('go')}; echo "later: $(${read})"`;
  const dead = `http://127.0.0.1:${await freePort()}`;
  const start = (load: string, env: object) =>
    site.launch([...RUN, '--cluster', '--hub', '--load', load, '--', 'sh', '-c', script], {
      RINGLOAD_PEER: `${dead},${peers[1].restUrl}`,
      RINGLOAD_TOKEN: 'viewer',
      HF_TOKEN: 'hf_for_the_real_hub',
      ...env,
    });
  // The cluster does not know its peer by this name.
  const balanced = `http://localhost:${peers[2].restPort}/hf`;
  const [tagged, current] = await Promise.all([
    start(`${path},snapshot=prod`, { HF_ENDPOINT: doors.hub.url, MODEL_ENDPOINT: doors.hub.url }),
    start(path, { HF_ENDPOINT: balanced }),
  ]);
  const chosen = `${peers[1].restUrl}/hf`;
  t.is((await said(tagged, /^at (.*)$/m))[1], `${chosen} and ${chosen}: 101`);
  t.is((await said(current, /^at (.*)$/m))[1], `${balanced} and : 102`);
  await publish(path, 103);
  await site.touch('go');
  t.is((await said(tagged, /^later: (.*)$/m))[1], '101');
  t.is((await said(current, /^later: (.*)$/m))[1], '102');
  for (const job of [tagged, current]) t.like(await job.exited, { code: 0 }, job.logs());

  await publish('s3://origin/elsewhere/served/chat', 104);
  const refused = await start('s3://origin/elsewhere/served/chat', {});
  t.like(await refused.exited, { code: 2 }, refused.logs());
  t.regex(refused.logs(), /elsewhere\/served\/chat is no directory .* --hf-repositories/);
});

test.serial("snapshot resolve: prints a tag's versioned path, or its commit", async (t) => {
  const [own, ofHub] = ['s3://origin/own/resolved/chat', 'hf://org/resolved'];
  await publish(own, 201, 'prod');
  await publish(own, 202);
  const resolve = async (...words: string[]): Promise<string> => {
    const { exitCode, stdout, stderr } = await as('viewer', 'snapshot', 'resolve', ...words);
    return exitCode === 0 ? stdout.replace(/\n$/, '') : `${exitCode}: ${stderr}`;
  };
  const content = '/v1/files/content?path=';
  t.is(await sizeAt(`${content}${await resolve(own, 'prod')}/config.json`), 201);
  t.is(await sizeAt(content + (await resolve(`${own}/config.json`, 'prod'))), 201);
  t.is(await sizeAt(`${content}${await resolve(`${own}/`)}/config.json`), 202);
  for (const [tag, sizeBytes] of [['prod', 201] as const, ['current', 202] as const]) {
    const commit = await resolve(own, tag, '--commit');
    t.regex(commit, /^[0-9a-f]{40}$/);
    t.is(await sizeAt(`/hf/resolved/chat/resolve/${commit}/config.json`), sizeBytes);
  }

  const commits: string[] = [];
  for (const tag of ['first', 'second']) {
    commits.push(doors.hub.commit('org/resolved', { 'config.json': tag }));
    await admin('load', ofHub, '--snapshot');
    await admin('snapshot', 'tag', ofHub, tag);
  }
  t.deepEqual(
    [await resolve(ofHub, 'first', '--commit'), await resolve(ofHub, '--commit')],
    commits,
  );

  t.regex(await resolve(own, 'canary'), /^\d+: .*no snapshot 'canary'/);
  await publish('s3://origin/elsewhere/resolved/chat', 203);
  t.regex(await resolve('s3://origin/elsewhere/resolved/chat', '--commit'), /^2: .*has no commit/);
});
