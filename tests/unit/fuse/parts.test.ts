/** The parts of a mount that need no kernel. */
import test, { type ExecutionContext } from 'ava';
import { once } from 'node:events';
import { closeSync, ftruncateSync, openSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import type { PeerId } from '../../../src/base/ids.ts';
import { silentLogger } from '../../../src/base/logger.ts';
import { BatchBody } from '../../../src/client/batch-body.ts';
import { directoryFacts, type NodeFacts, NodeTable } from '../../../src/fuse/nodes/node-table.ts';
import { NamesFrom } from '../../../src/fuse/nodes/names-from.ts';
import { Tree, type TreeOptions } from '../../../src/fuse/nodes/tree.ts';
import { ON_SELECTED } from '../../../src/client/peer-choice.ts';
import { Peers } from '../../../src/client/peers.ts';
import { readU64, statfsResponse } from '../../../src/fuse/kernel/protocol.ts';
import { helperFailure } from '../../../src/fuse/kernel/system.ts';
import { Counters, type FuseSettings } from '../../../src/fuse/settings.ts';
import { FRAMES } from '../../../src/contract/batch-formats.ts';
import { segmentKey } from '../../../src/ring/hash-points.ts';
import { Ring } from '../../../src/ring/ring.ts';
import { testFolder } from '../../support/temp-folder.ts';
import { ChangedPaths } from '../../../src/fuse/nodes/changed-paths.ts';

const fileFacts = (parentId: number, path: string, version = '"1"'): NodeFacts => ({
  ...directoryFacts(parentId, path, false, 5),
  isDirectory: false,
  version,
  sizeBytes: 100,
});

test.serial(
  'nodes: the next daemon finds each node under its id, also behind a torn record',
  async (t) => {
    const folder = await testFolder(t);
    const fd = openSync(join(folder.path, 'table'), 'w+');
    t.teardown(() => closeSync(fd));
    const first = new NodeTable(fd, 's3://b', 0);
    const [a, ab] = ['a', 'ab'].map((name) =>
      first.intern(directoryFacts(1, `s3://b/${name}`, false, 0)),
    );
    // More than the table keeps in memory, and some with long records.
    const facts = Array.from({ length: 40_000 }, (_, index) => {
      const parent = index % 4 === 0 ? a! : ab!;
      return fileFacts(
        parent.id,
        `${parent.path}/${'ü'.repeat(index % 1000 === 0 ? 900 : 1)}${index}`,
      );
    });
    const ids = facts.map((each) => first.intern(each).id);
    const newer = first.intern({ ...facts[0]!, version: '"2"' });
    first.intern({ ...facts[1]!, replicaCount: 3 });
    const torn = first.intern(fileFacts(1, 's3://b/torn'));
    first.flush();
    ftruncateSync(fd, first.sizeBytes - 8);

    const second = new NodeTable(fd, 's3://b', 0);
    t.is(second.get(ids[1]!).replicaCount, 3);
    t.true(facts.every((each, index) => second.find(each)?.id === ids[index]));
    t.true(ids.every((id, index) => second.get(id).path === facts[index]!.path));
    t.not(newer.id, ids[0]!);
    t.deepEqual(second.get(newer.id), newer);
    t.throws(() => second.get(torn.id), { code: 'ufs_changed' });
    t.is([...second.below(a!)].filter((node) => node !== undefined).length, 10_001);
  },
);

test.serial(
  'peers: a range goes to an owner of its segment, and first to one on this host',
  async (t) => {
    // No interface has the last two addresses, so they count as other hosts.
    const members = await Promise.all(
      ['127.0.0.1', '127.0.1.2', '127.0.1.3'].map(async (host, index) => {
        const server = createServer((_request, response) => {
          response.writeHead(206, { 'content-length': 1 }).end(String(index));
        });
        await once(server.listen(0, host), 'listening');
        t.teardown(() => server.close().closeAllConnections());
        const address = `${host}:${(server.address() as AddressInfo).port}`;
        return { id: String(index) as PeerId, address, weight: 1, zone: '', isSuspect: false };
      }),
    );
    const settings = { peers: [`http://${members[2]!.address}`] } as unknown as FuseSettings;
    const access = { token: () => undefined, ca: undefined };
    const peers = new Peers({
      settings,
      counters: new Counters(),
      logger: silentLogger,
      ...access,
    });
    peers.choice.setMembers(members);
    const ring = Ring.from({ epoch: 0 as Ring['epoch'], members });
    for (let index = 0; index < 30; index++) {
      const replicaCount = 1 + (index % 2);
      const node = { ...fileFacts(1, 's3://b/f'), id: 8, segmentSizeBytes: 3, replicaCount };
      const byte = Buffer.alloc(1);
      await peers.read(node, 3 * index + 1, byte, performance.now() + 30_000);
      const owners: string[] = ring.ownersOf(segmentKey(node.path, index), replicaCount);
      t.true((owners.includes('0') ? ['0'] : owners).includes(String(byte)));
      await peers.read(
        { ...node, replicaCount: ON_SELECTED },
        3 * index,
        byte,
        performance.now() + 30_000,
      );
      t.is(String(byte), '0');
    }
    peers.choice.setMembers(
      members.map((member, at) => ({ ...member, zone: at < 2 ? 'here' : 'far' })),
    );
    const asked = new Set<string>();
    for (let index = 0; index < 30; index++) {
      const node = { ...fileFacts(1, 's3://b/f'), id: 8, segmentSizeBytes: 3, replicaCount: 2 };
      const byte = Buffer.alloc(1);
      await peers.read(node, 3 * index, byte, performance.now() + 30_000);
      asked.add(String(byte));
    }
    t.deepEqual([...asked].sort(), ['0', '1'], 'then to the owner in the zone of this host');
  },
);

test('a batch fills only files of the wanted version, however its bytes are cut', (t) => {
  const sent = [
    ['1', 'first\r\n0\r\n\r\n'],
    ['2', 'other version'],
    ['1', 'other length'],
    ['1', ''],
    ['1', 'last'],
  ] as const;
  const frames = Buffer.concat([
    ...sent.flatMap(([version, text]) => [
      FRAMES.head({ name: 'ü', length: text.length, version, mtimeMs: 0 }),
      Buffer.from(text),
    ]),
    FRAMES.end,
  ]);
  const inChunks = (size: number): Buffer => {
    const chunks = frames.toString('latin1').match(new RegExp(`[^]{1,${size}}`, 'g'))!;
    const text = chunks.map((chunk) => `${chunk.length.toString(16)};a=b\r\n${chunk}\r\n`).join('');
    return Buffer.from(`${text}0\r\nA: trailer\r\n\r\n`, 'latin1');
  };
  const read = (bytes: Buffer, bodyBytes: number, step: number) => {
    const got: (string | false)[] = [];
    const files = [12, 13, 3, 1, 4].map((length) => {
      const target = Buffer.alloc(length);
      const done = (isFilled: boolean): void => void got.push(isFilled && String(target));
      return { node: { version: '1' }, bytes: target, done };
    });
    const body = new BatchBody(files, bodyBytes);
    for (let at = 0; at < bytes.length; at += step) body.take(bytes.subarray(at, at + step));
    return { got, isComplete: body.isComplete, leftCount: files.length - got.length };
  };
  const whole = { got: [sent[0][1], false, false, false, 'last'], isComplete: true, leftCount: 0 };
  for (const step of [1, 2, 7, 50, 10_000]) {
    t.deepEqual(read(frames, frames.length, step), whole);
    for (const size of [1, 11, 1000]) t.deepEqual(read(inChunks(size), Infinity, step), whole);
  }
  t.like(read(frames.subarray(0, -13), frames.length, 9), { isComplete: false, leftCount: 1 });
  t.throws(() => read(frames, Infinity, 9), { message: 'a chunk has no size' });
  t.throws(() => read(frames, frames.length - 1, 9), { message: /follow the end/ });
  for (const head of ['', 'null', '{']) {
    const frame = Buffer.concat([FRAMES.end, Buffer.from(head)]);
    frame.writeUInt32BE(head.length);
    t.throws(() => read(frame, frame.length, 9), { code: 'invalid_argument', message: /head/ });
  }
});

test('one spooled byte is a used block, whatever the size of the spool', (t) => {
  for (const totalBytes of [1, 8192, 8192 + 2048]) {
    const usedCounts = [0, 1]
      .map((usedBytes) => statfsResponse(totalBytes, usedBytes))
      .map((bytes) => readU64(bytes, 0) - readU64(bytes, 8));
    t.deepEqual(usedCounts, [0, 1]);
  }
});

test('a refusal of fusermount3 names AppArmor where that confines it', (t) => {
  const denied = 'fusermount3: mount failed: Permission denied\n';
  t.regex(helperFailure(denied, true), /denied: AppArmor.*\/mnt.*apparmor.d\/local\/fusermount3$/);
  t.regex(helperFailure(denied, false), /denied: a container needs/);
  const onBeeGfs = 'fusermount3: mounting over filesystem type 0x19830326 is forbidden\n';
  t.regex(helperFailure(onBeeGfs, false), /forbidden: .* below \/tmp$/);
  t.is(helperFailure('fusermount3: bad mount point\n', true), 'fusermount3: bad mount point');
});

async function treeOf(t: ExecutionContext, refreshMs: number, children: () => Promise<unknown>) {
  const folder = await testFolder(t);
  const fd = openSync(join(folder.path, 'table'), 'w+');
  t.teardown(() => closeSync(fd));
  const table = new NodeTable(fd, 's3://b/d', 5);
  const tree = new Tree({
    settings: { refreshMs, timeoutMs: 1000 },
    kernel: { minor: 40 },
    changed: new ChangedPaths(),
    namesFrom: new NamesFrom(),
    isCurrent: () => true,
    table,
    client: { children } as unknown as TreeOptions['client'],
    counters: new Counters(),
    logger: silentLogger,
  });
  return { table, tree };
}

test('the kernel keeps a listing of loaded files without a limit only in a snapshot', async (t) => {
  const loaded = { segmented: true, segmentSizeBytes: 1024, replicaCount: 1 };
  const files = [{ path: 's3://b/d/f', sizeBytes: 1, version: 'v', mtimeMs: 0, loaded }];
  const validMs = async (more: object) => {
    const page = { files, directories: [], ...more };
    const { table, tree } = await treeOf(t, 3_600_000, () => Promise.resolve(page));
    tree.validity.areChangesReported = true;
    const listed = await tree.listings.list(table.root, undefined, Infinity);
    return tree.listings.validMs(table.root, listed.page);
  };
  t.true((await validMs({})) <= 3_600_000);
  t.is(await validMs({ walkRoot: 's3://b/d' }), Infinity);
});

test('listings at the same time share their request, unless the directory has changed since', async (t) => {
  let count = 0;
  const children = () => Promise.resolve({ files: [], directories: [`s3://b/d/${++count}`] });
  const { table, tree } = await treeOf(t, Infinity, children);
  const list = async () =>
    (await tree.listings.list(table.root, undefined, Infinity)).page.entries[0]?.name;
  const lists = [list(), list()];
  tree.validity.changed('s3://b/other');
  lists.push(list());
  tree.validity.changed('s3://b/d/new');
  t.deepEqual(await Promise.all([...lists, list(), list()]), ['1', '1', '1', '2', '2']);
  t.is(await list(), '3');
});
