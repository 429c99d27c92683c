/** Own models at the hub's routes: their names against those of the hub, and their snapshots as revisions. */
import { jobTokenOf } from '../../../../src/auth/job-credentials.ts';
import { choiceOf } from '../../../../src/base/model/snapshots/chosen-snapshots.ts';
import type { SnapshotStatus } from '../../../../src/contract/values.ts';
import type { Peer } from '../../../support/peer-process.ts';
import { inSteps } from '../../../support/shared.ts';
import { runInside } from '../../../unit/cli/support/run-inside.ts';
import { principalOf } from '../../fault/doors.ts';
import { doors, ops, peers, stage, trainer, viewer } from './cluster.ts';

const PREFIX = 's3://origin/own';
const ID = 'org/chat';
const ROOT = `${PREFIX}/${ID}`;
/** The weights of each version have another size. They are large enough for xet. */
const [V1, V2, V3] = [5001, 5002, 5003];

let turn = 0;
let guest: Peer | undefined;
const kept = new Map<number, { readonly id: string; readonly commit: string }>();

interface Asking extends RequestInit {
  readonly token?: string;
  readonly peer?: Peer;
  readonly headers?: Record<string, string>;
}

/** Each request goes to the next peer. */
function ask(target: string, { token = 'admin', peer, ...init }: Asking = {}): Promise<Response> {
  const all = guest ? [...peers, guest] : peers;
  const { restUrl } = peer ?? all[turn++ % all.length]!;
  const headers = { authorization: `Bearer ${token}`, ...init.headers };
  return fetch(target.startsWith('http') ? target : `${restUrl}/hf/${target}`, {
    ...init,
    headers,
  });
}

async function json<Value>(target: string, asking?: Asking): Promise<Value> {
  const response = await ask(target, asking);
  if (!response.ok) throw new Error(`${target}: ${response.status} ${await response.text()}`);
  return (await response.json()) as Value;
}

/** The size of the weights, or the refusal. */
async function weights(id: string, revision = 'main', asking?: Asking): Promise<number | string> {
  const response = await ask(`${id}/resolve/${revision}/weights`, asking);
  const { byteLength } = await response.arrayBuffer();
  const { ok, status, headers } = response;
  return ok
    ? byteLength
    : `${status} ${headers.get('x-error-code') ?? '-'} ${headers.get('x-error-message')}`;
}

async function refsOf(id: string, asking?: Asking): Promise<Record<string, string>> {
  type Refs = Record<string, { ref: string; targetCommit: string }[]>;
  const refs = Object.values(await json<Refs>(`api/models/${id}/refs`, asking)).flat();
  return Object.fromEntries(refs.map(({ ref, targetCommit }) => [ref, targetCommit]));
}

async function admin(...words: string[]): Promise<void> {
  const env = { RINGLOAD_PEER: peers[0].restUrl, RINGLOAD_TOKEN: 'admin' };
  const { exitCode, stderr } = await runInside(words, { env });
  if (exitCode !== 0) throw new Error(stderr);
}

async function publish(root: string, id: string): Promise<{ id: string; commit: string }> {
  await admin('load', root, '--snapshot');
  const { snapshots } = await peers[0].api.json<{ snapshots: SnapshotStatus[] }>(
    'GET',
    `/v1/snapshots?path=${root}`,
  );
  const { sha } = await json<{ sha: string }>(`api/models/${id}`);
  return { id: snapshots.find(({ current }) => current)!.id, commit: sha };
}

const put = (id: string, sizeBytes: number, name = 'weights'): void =>
  void stage.origin.objects.put(`own/${id}/${name}`, sizeBytes);
const putOnHub = (id: string, sizeBytes: number, branch?: string): string =>
  doors.hub.commit(id, { weights: Buffer.alloc(sizeBytes) }, branch);
const askedOfHub = (name: string): string[] =>
  doors.hub.requests.map(({ url }) => url).filter((url) => url.includes(name));

/** The commit and the size of the weights that each route gives for the revision. */
async function seenAt(id: string, revision: string, token = 'admin'): Promise<unknown[]> {
  const api = `api/models/${id}`;
  const sizeIn = (entries: readonly { path: string; size: number }[]) =>
    entries.find(({ path }) => path === 'weights')?.size;
  const body = new URLSearchParams({ paths: 'weights' });
  const { headers } = await ask(`${id}/resolve/${revision}/weights`, { token, method: 'HEAD' });
  const { casUrl, accessToken } = await json<Record<'casUrl' | 'accessToken', string>>(
    `${api}/xet-read-token/${revision}`,
    { token },
  );
  const { xorbs } = await json<{ xorbs: Record<string, { url: string }[]> }>(
    `${casUrl}/v2/reconstructions/${headers.get('x-xet-hash')}`,
    { token: accessToken },
  );
  const xorb = await (await fetch(Object.values(xorbs)[0]![0]!.url)).arrayBuffer();
  const CHUNK_HEAD_BYTES = 8;
  const seen = [
    (await json<{ sha: string }>(`${api}/revision/${revision}`, { token })).sha,
    (await json<{ id: string }[]>(`${api}/commits/${revision}`, { token }))[0]?.id,
    headers.get('x-repo-commit'),
    sizeIn(await json(`${api}/tree/${revision}`, { token })),
    sizeIn(await json(`${api}/paths-info/${revision}`, { token, method: 'POST', body })),
    xorb.byteLength - CHUNK_HEAD_BYTES,
    await weights(id, revision, { token }),
  ];
  return [...new Set(seen)];
}

const step = inSteps('own models: they hide those of the hub, and their snapshots are revisions');

step('a commit, an id and a tag name a snapshot on every route, while it stays', async (t) => {
  putOnHub(ID, 7);
  put(ID, 20, 'config.json');
  const configTags = new Set<string | null>();
  for (const version of [V1, V2, V3]) {
    put(ID, version);
    kept.set(version, await publish(ROOT, ID));
    configTags.add((await ask(`${ID}/resolve/main/config.json`)).headers.get('etag'));
    if (version === V1) for (const tag of ['v1', 'main']) await admin('snapshot', 'tag', ROOT, tag);
  }
  t.is(configTags.size, 1, 'a file that stays keeps its id');
  for (const [version, { id, commit }] of kept)
    for (const revision of [id, commit, ...(version === V1 ? ['v1'] : [])])
      t.deepEqual(await seenAt(ID, revision), [commit, version], revision);
  const [first, second, third] = [...kept.values()];
  t.deepEqual(await seenAt(ID, 'main'), [third!.commit, V3]);
  const refs = { 'refs/heads/main': third!.commit, 'refs/tags/v1': first!.commit };
  t.deepEqual(await refsOf(ID), refs);

  t.is((await publish(ROOT, ID)).commit, third!.commit, 'the same files have the same commit');
  await admin('snapshot', 'remove', ROOT, second!.id);
  for (const revision of [second!.id, second!.commit, 'v9', 'current'])
    t.regex(
      String(await weights(ID, revision)),
      /^404 RevisionNotFound .* s3:\/\/origin\/own\/org\/chat has no snapshot with /,
    );
});

step('in a job, main is its snapshot and any other revision means itself', async (t) => {
  const [first, third] = [kept.get(V1)!, kept.get(V3)!];
  await admin('snapshot', 'tag', ROOT, 'v3');
  const token = jobTokenOf({ own: 'reader', snapshots: choiceOf({ root: ROOT, id: first.id }) });
  t.deepEqual(await seenAt(ID, 'main', token), [first.commit, V1]);
  for (const revision of ['v3', third.id, third.commit])
    t.deepEqual(await seenAt(ID, revision, token), [third.commit, V3], revision);
  t.like(await refsOf(ID, { token }), {
    'refs/heads/main': first.commit,
    'refs/tags/v3': third.commit,
  });
});

step('every peer follows a tag at once, and the library is led to its commit', async (t) => {
  for (const version of [V1, V3, V1]) {
    const { id, commit } = kept.get(version)!;
    await admin('snapshot', 'tag', ROOT, 'prod', id, '--move');
    for (const peer of [...peers, ...peers]) t.is(await weights(ID, 'prod', { peer }), version);
    const { status, headers } = await ask(`${ID}/resolve/prod/weights`, {
      method: 'HEAD',
      headers: { 'user-agent': 'unknown/None; hf_hub/2.10.0' },
      redirect: 'manual',
    });
    t.deepEqual([status, headers.get('location')], [307, `/hf/${ID}/resolve/${commit}/weights`]);
  }
});

step('the models in one snapshot directory each have their own commits', async (t) => {
  const root = `${PREFIX}/many`;
  put('many/stays', V1);
  put('many/goes', V1);
  const first = await publish(root, 'many/stays');
  await admin('snapshot', 'tag', root, 'old');
  stage.origin.objects.delete('own/many/goes/weights');
  t.is((await publish(root, 'many/stays')).commit, first.commit);
  t.is(await weights('many/goes', 'old'), V1);
  t.regex(String(await weights('many/goes')), /^404 RevisionNotFound .* no current snapshot/);
  t.deepEqual(Object.keys(await refsOf('many/goes')), ['refs/tags/old']);
  t.deepEqual(await json('api/models/many/goes/auth-check'), {});
  t.regex(String(await weights('many/none', 'old')), /^404 RepoNotFound /);
});

step('a staged snapshot is a revision, and becomes main only when it is promoted', async (t) => {
  const [id, root] = ['org/staged', `${PREFIX}/org/staged`];
  putOnHub(id, 7);
  for (const [tag, version, main] of [
    ['first', V1, /^404 RevisionNotFound .* no current snapshot/],
    ['second', V2, new RegExp(`^${V1}$`)],
  ] as const) {
    put(id, version);
    await admin('load', root, '--snapshot', '--tag', tag, '--stage');
    const commit = (await refsOf(id))[`refs/tags/${tag}`]!;
    for (const revision of [tag, commit])
      t.deepEqual(await seenAt(id, revision), [commit, version]);
    t.regex(String(await weights(id)), main);
    await admin('snapshot', 'promote', root, tag);
    t.deepEqual(await seenAt(id, 'main'), [commit, version]);
  }
  t.deepEqual(askedOfHub(id), []);
});

step('a staged model of the hub is a revision, and main stays', async (t) => {
  const [id, root] = ['org/tried', 'hf://org/tried'];
  putOnHub(id, V1);
  const { commit } = await publish(root, id);
  const staged = putOnHub(id, V2);
  await admin('load', root, '--snapshot', '--tag', 'next', '--stage');
  for (const isAway of [false, true]) {
    doors.stores.hub.setAway(isAway);
    for (const revision of ['next', staged]) t.deepEqual(await seenAt(id, revision), [staged, V2]);
    t.deepEqual(await seenAt(id, 'main'), [commit, V1]);
  }
  doors.stores.hub.setAway(false);
});

step('the snapshots of a model of the hub are revisions too, also without the hub', async (t) => {
  const [id, root] = ['org/mirrored', 'hf://org/mirrored'];
  putOnHub(id, 7, 'prod');
  putOnHub(id, V1);
  const first = await publish(root, id);
  await admin('snapshot', 'tag', root, 'prod');
  putOnHub(id, V2);
  const second = await publish(root, id);
  for (const isAway of [false, true]) {
    doors.stores.hub.setAway(isAway);
    for (const revision of ['prod', first.id, first.commit])
      t.deepEqual(await seenAt(id, revision), [first.commit, V1], revision);
    const refs = { 'refs/heads/main': second.commit, 'refs/tags/prod': first.commit };
    t.deepEqual(await refsOf(id), refs);
  }
  doors.stores.hub.setAway(false);
});

step('an own name never goes to the hub, at any peer and for any caller', async (t) => {
  await doors.admit([ops, viewer, trainer, principalOf('public', 'read', ['hf://org'])]);
  guest = await stage.cluster.addGuest('--hf-repositories', '');
  await stage.cluster.waitFor(async () => {
    const refused = peers.map((peer) => weights(ID, 'main', { token: 'public', peer }));
    return (await Promise.all(refused)).every((text) => !String(text).startsWith('401'));
  }, 'the new principal');
  put('org/listed', V1);
  putOnHub('org/listed', 7);
  putOnHub('org/cached', 7);
  for (const peer of [...peers, guest]) {
    t.is(await weights(ID, 'main', { peer }), V3);
    t.is(await weights(ID, 'v1', { peer }), V1);
    t.like(await refsOf(ID, { peer }), { 'refs/tags/v1': kept.get(V1)!.commit });
    t.regex(
      String(await weights('org/listed', 'main', { peer })),
      /^404 RepoNotFound .* no file of s3:\/\/origin\/own\/org\/listed is loaded/,
    );
    for (const id of [ID, 'org/listed'])
      for (const token of ['public', 'outsider']) {
        const refusal = new RegExp(`^403 - ${token} may not use '${PREFIX}/${id}'`);
        t.regex(String(await weights(id, 'main', { peer, token })), refusal);
        t.is((await ask(`api/models/${id}/refs`, { peer, token })).status, 403);
      }
    t.is(await weights('org/cached', 'main', { peer, token: 'public' }), 7);
  }
  t.deepEqual([...askedOfHub(ID), ...askedOfHub('org/listed')], []);
});

step('while the store is away, cached models are served and unknown names fail', async (t) => {
  putOnHub('org/unknown', 7);
  doors.stores.s3.setAway(true);
  for (const peer of [...peers, guest!]) {
    t.regex(
      String(await weights('org/unknown', 'main', { peer })),
      /^409 - .* may be an own model.* s3:\/\/origin\/own\/org\/unknown /,
    );
    t.is(await weights('org/cached', 'main', { peer }), 7);
    t.is(await weights('org/mirrored', 'main', { peer }), V2);
    t.is(await weights(ID, kept.get(V1)!.commit, { peer }), V1);
    t.regex(String(await weights('org/listed', 'main', { peer })), /^404 .* load it first/);
  }
  t.deepEqual(['org/unknown', 'org/listed', ID].flatMap(askedOfHub), []);
  doors.stores.s3.setAway(false);
  await stage.cluster.waitFor(async () => (await weights('org/unknown')) === 7, 'the store');
});

step('a load hides a model that the caches have from the hub', async (t) => {
  t.is(await weights('org/cached', 'main', { peer: guest! }), 7);
  put('org/cached', V1);
  await admin('load', `${PREFIX}/org/cached`);
  for (const peer of [...peers, guest!]) {
    const { headers } = await ask('org/cached/resolve/main/weights', { peer, method: 'HEAD' });
    t.is(headers.get('content-length'), String(V1));
    t.is(await weights('org/cached', 'main', { peer }), V1);
  }
  doors.hub.renamed.set('short', 'org/cached');
  t.regex(String(await weights('short')), /^404 RepoNotFound /, 'the hub leads to an own name');
  await guest!.stop();
  await doors.admit([ops, viewer, trainer]);
});
