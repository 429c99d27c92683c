/**
 * A cluster as a team runs it, each peer in a network namespace of its own: one configuration for all
 * hosts, a secret, TLS on every port, an access file. Its stories are about trust: who founds a cluster,
 * who may ask, whose mounts hold, and what a peer says of itself while packets between peers are dropped.
 */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { hashOf } from '../../../src/auth/access-list.ts';
import type { MountAnswer, MountList } from '../../../src/contract/values.ts';
import { runInside } from '../../unit/cli/support/run-inside.ts';
import { currentView } from '../fault/members.ts';
import { expectBytesFromCache } from '../fault/expect.ts';
import { Stage } from '../fault/stage.ts';
import { CertificateFiles } from '../../support/certificate-files.ts';
import { sha256 } from '../../support/faulty-origin.ts';
import { PeerAnswerError, PeerApi } from '../../support/peer-api.ts';
import type { Peer } from '../../support/peer-process.ts';
import { requires } from '../../support/requires.ts';
import { tempFolder, type TempFolder } from '../../support/temp-folder.ts';
import { sharedByTests } from '../../support/shared.ts';
import { Balancer } from '../extended/support/balancer.ts';
import { Namespaces } from '../extended/support/namespaces.ts';

/** Longer than a balancer needs to notice, see {@link Balancer}. */
const DRAIN_MS = 3000;

const missing = await Namespaces.missing();
const inNamespaces = requires(missing);
let net: Namespaces;
let folder: TempFolder;
let files: CertificateFiles;
let accessFile: string;
let stage: Stage;

sharedByTests(
  async () => {
    if (missing !== undefined) return;
    net = await Namespaces.create(3);
    folder = await tempFolder('trust');
    const names = net.places.map(({ host }) => host);
    files = await CertificateFiles.write(folder.path, { names });
    accessFile = join(folder.path, 'access.yaml');
    await allow('ops', 'guest');
    stage = await Stage.open({
      timers: 'quick',
      places: net.places.map((place) => ({ ...place, listensOn: '0.0.0.0' })),
      originHost: net.originHost,
      foundedTogether: true,
      token: 'ops',
      env: {
        ...files.env,
        RINGLOAD_TLS_REQUIRED: true,
        RINGLOAD_CLUSTER_SECRET: 'a-secret-of-the-namespaces',
        RINGLOAD_ACCESS_FILE: accessFile,
        RINGLOAD_PEER_DRAIN_MS: DRAIN_MS,
      },
    });
  },
  async () => {
    await stage?.[Symbol.asyncDispose]();
    await folder?.[Symbol.asyncDispose]();
    await net?.[Symbol.asyncDispose]();
  },
);

/** These may do everything; the token of each is its name. */
async function allow(...names: readonly string[]): Promise<void> {
  const lines = names.map((name) => {
    return `- {name: ${name}, role: admin, tokens: ["sha256:${hashOf(name)}"]}\n`;
  });
  await writeFile(accessFile, lines.join(''), { mode: 0o600 });
}

function peers(): [Peer, Peer, Peer] {
  return stage.cluster.peers as [Peer, Peer, Peer];
}

async function heal(t: ExecutionContext): Promise<void> {
  t.true((await net.droppedCount()) > 0, 'nothing was cut');
  net.heal();
  await net.apply();
}

function waitForReason(peer: Peer, reason: RegExp): Promise<unknown> {
  return stage.cluster.waitFor(
    async () => reason.test((await peer.api.obstacle('loads')) ?? ''),
    `peer ${peer.index} to say ${reason.source}`,
  );
}

const foundedCount = (): number => stage.cluster.logs().match(/founded a cluster/g)?.length ?? 0;

inNamespaces(
  'trust: new hosts that do not see each other found no cluster, and then one',
  async (t) => {
    const [first, second, third] = peers();
    for (const peer of peers()) {
      await peer.kill();
      await peer.wipe();
    }
    const before = foundedCount();
    net.partition([first, second], [third]);
    await net.apply();
    for (const peer of peers()) await peer.start();
    await waitForReason(first, new RegExp(`needs 3 new peers, 2 are here.*${third.host}`));
    await waitForReason(third, /needs 3 new peers, 1 are here/);
    t.is(foundedCount(), before);
    await heal(t);
    for (const peer of peers()) await peer.waitReady();
    t.is(foundedCount(), before + 1, stage.cluster.logs());
    const ids = await Promise.all(peers().map(async ({ api }) => (await api.cluster()).clusterId));
    t.is(new Set(ids).size, 1);
  },
);

inNamespaces('trust: a host without its disk waits until it sees its cluster', async (t) => {
  const { clusterId } = await currentView(stage);
  const [, , lost] = peers();
  await lost.kill();
  await lost.wipe();
  net.isolate(lost);
  await net.apply();
  await lost.start();
  await waitForReason(lost, /needs 3 new peers, 1 are here/);
  await heal(t);
  await stage.restore();
  const { members, ...view } = await currentView(stage);
  t.is(view.clusterId, clusterId);
  t.is(members.length, 3);
});

inNamespaces('trust: a peer alone says so, serves, and knows who may ask', async (t) => {
  const data = stage.addFiles({ count: 6 });
  await (await stage.load(data, { replicas: 3 })).succeeds();
  const [alone, ...others] = peers();
  const guest = new PeerApi(alone.restUrl, 'guest');
  guest.trust(files.authority.cert);
  await guest.cluster();
  net.isolate(alone);
  await net.apply();
  await waitForReason(alone, /no leader is elected/);
  t.is(await alone.api.obstacle('reads'), undefined);
  const peer = alone.restUrl.replace('http:', 'https:');
  const args = ['cluster', 'status', '--peer', peer, '--ca-file', files.caFile];
  // Each link has a timeout of its own, which may end after the leader is lost.
  const stdout = await stage.cluster.waitFor(async () => {
    const status = await runInside(args, { env: { RINGLOAD_TOKEN: 'ops' } });
    return status.stdout.includes('2 unreachable') && status.stdout;
  }, 'both links to end');
  t.regex(stdout, /no quorum: 1 of 3 voters are reachable/);
  await allow('ops');
  await stage.cluster.waitFor(async () => {
    const error = await guest.cluster().then(undefined, (thrown: unknown) => thrown);
    return error instanceof PeerAnswerError && error.status === 401;
  }, 'the withdrawn token to be refused');
  await expectBytesFromCache(t, stage, data.keys, [alone]);
  await stage.cluster.waitForLeader({ other: alone });
  await expectBytesFromCache(t, stage, data.keys, others);
  await heal(t);
  await stage.restore();
});

inNamespaces('trust: a mount holds on a peer as soon as it is in reach', async (t) => {
  const [first, , away] = peers();
  const path = 's3://later';
  const { id } = await away.api.self();
  net.isolate(away);
  await net.apply();
  await stage.cluster.waitForLeader({ other: away });
  const { waitingFor } = await first.api.json<MountAnswer>('POST', '/v1/mounts?force=true', {
    path,
    endpoint: stage.origin.endpoint,
    credentials: { kind: 'anonymous' },
  });
  t.deepEqual(waitingFor, [id]);
  const isMounted = async ({ api }: Peer): Promise<boolean> => {
    const { mounts } = await api.json<MountList>('GET', '/v1/mounts');
    return mounts.some((mount) => mount.path === path);
  };
  t.true(await isMounted(first));
  t.false(await isMounted(away));
  await heal(t);
  await stage.cluster.waitFor(() => isMounted(away), 'the mount to hold on the peer');
  await stage.restore();
});

inNamespaces('trust: behind a balancer all peers restart, and no read is lost', async (t) => {
  const data = stage.addFiles({ count: 6 });
  await (await stage.load(data, { replicas: 2 })).succeeds();
  await using balancer = new Balancer(peers(), {
    keys: data.keys,
    isRight: (key, bytes) => sha256(bytes) === stage.origin.expectedSha256(key),
  });
  for (const peer of peers()) {
    await stage.cluster.waitFor(() => balancer.goodCount === 3, 'the balancer to use all peers');
    t.deepEqual(await peer.stop(), { code: 0, signal: null }, peer.logs());
    await peer.start();
    await peer.waitReady();
  }
  await balancer.stop();
  t.log(`${balancer.readCount} reads`);
  t.true(balancer.readCount > 0);
  t.deepEqual(balancer.lost, []);
});
