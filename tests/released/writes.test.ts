/** Clients write and read at all peers while this build replaces a release. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { metricOf } from '../fault/expect.ts';
import { PATIENT } from '../fault/members.ts';
import { Stage } from '../fault/stage.ts';
import { DEFAULT_PROGRAM } from '../support/cluster.ts';
import type { Peer } from '../support/peer-process.ts';
import { requires } from '../support/requires.ts';
import { missingFor, nameOf, releasedProgram, RELEASES } from './releases.ts';

/** Stands for a deleted file, where others are told apart by their sizes. */
const GONE = 0;

async function read({ s3Url }: Peer, key: string): Promise<number> {
  const response = await fetch(`${s3Url}/origin/${key}`);
  const { byteLength } = await response.arrayBuffer();
  return response.status === 404 ? GONE : response.ok ? byteLength : -response.status;
}

/** The origin takes no writes by itself, so it is changed when the request arrives. */
async function write({ origin }: Stage, { s3Url }: Peer, key: string, size: number): Promise<void> {
  const method = size === GONE ? 'DELETE' : 'PUT';
  origin.script({
    when: (request) => {
      if (request.method !== method) return false;
      if (size === GONE) origin.objects.delete(key);
      else origin.objects.put(key, size);
      return true;
    },
    action: { kind: 'status', status: size === GONE ? 204 : 200, headers: { etag: '"1"' } },
  });
  const body = size === GONE ? null : new Uint8Array(size);
  const response = await fetch(`${s3Url}/origin/${key}`, { method, body });
  if (!response.ok) throw new Error(`${method} ${key}: ${await response.text()}`);
}

for (const release of RELEASES) {
  requires(missingFor(release))(
    `writes during the upgrade from ${nameOf(release)}: peers in reach serve them at once, an absent one when it is back, and in the end they are ordered`,
    async (t) => {
      await using stage = await Stage.open({
        program: releasedProgram(release),
        mountsAt: (endpoint) => [
          `s3://origin/set,endpoint=${endpoint},credentials=anonymous,writes=through`,
        ],
        env: PATIENT,
      });
      const { cluster } = stage;
      const keys = Array.from({ length: 12 }, (_, at) => `set/${String(at)}`);
      for (const key of keys) stage.origin.objects.put(key, 1);
      const load = async () => {
        const id = await cluster.submit({ path: 's3://origin/set', replicas: 3 });
        await cluster.waitForState(id, 'SUCCEEDED');
      };
      const truth = new Map(keys.map((key) => [key, 1]));
      let count = 1;
      /** One write at the next of the peers, and a read of it at each. */
      const step = async (peers: readonly Peer[]): Promise<void> => {
        const key = keys[++count % keys.length]!;
        const size = count % 5 === 0 ? GONE : count;
        await write(stage, peers[count % peers.length]!, key, size);
        truth.set(key, size);
        for (const peer of peers) t.is(await read(peer, key), size, `${key} at ${peer.s3Url}`);
      };

      for (const peer of cluster.peers) {
        await load();
        const others = cluster.peers.filter((each) => each !== peer);
        const upgrade = { isDone: false };
        await peer.stop();
        for (const _ of others) await step(others);
        peer.program = DEFAULT_PROGRAM;
        const starting = peer
          .start()
          .then(() => peer.waitReady())
          .finally(() => (upgrade.isDone = true));
        while (!upgrade.isDone) await step(others);
        await starting;
        await stage.restore();
        await cluster.waitFor(async () => {
          for (const [key, size] of truth) if ((await read(peer, key)) !== size) return false;
          return true;
        }, 'the upgraded peer to learn of the writes');
        await load();
        for (const _ of cluster.peers) await step(cluster.peers);
      }

      const [writer, , absent] = cluster.peers as [Peer, Peer, Peer];
      const unorderedCount = () => metricOf(writer, 'ringload_writes_unordered_total');
      const before = await unorderedCount();
      t.true(before > 0);
      await load();
      await absent.kill();
      for (const key of keys) await write(stage, writer, key, count + 1);
      t.is(await unorderedCount(), before);
      t.false(existsSync(join(writer.dataDir, 'unordered-writes.jsonl')));
      await writer.kill();
      await absent.start();
      await absent.waitReady();
      for (const key of keys) t.is(await read(absent, key), count + 1);
    },
  );
}
