/** Changes at several peers, after a restart, and when the disk does not take them. */
import { appendFile, mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { AUDIT_MAX_COUNT, type AuditEntry } from '../../../../src/base/model/reports/audit.ts';
import { presentIds } from '../../../../src/cluster/state/records/member.ts';
import type { ReplicatedState } from '../../../../src/cluster/membership/consensus/replicated-state.ts';
import { AuditTrail } from '../../../../src/auth/audit-trail.ts';
import { allLinked, MemoryWorld, mesh } from '../../cluster/links/support/world.ts';
import { tempFolder } from '../../../support/temp-folder.ts';
import { idOf, memberOf, RecordingLogger, stateOf } from '../../peer/support/fakes.ts';
import { AuditFileOnDisk } from '../../../../src/auth/io/audit-file.ts';

function entry(atMs: number, who = 'ops'): AuditEntry {
  return { atMs, who, from: '::1', action: 'free', subject: `s3://b/${atMs}` };
}

const state = {
  current: stateOf(['a', 'b', 'c'].map((name) => memberOf(name))),
} as unknown as ReplicatedState;

test('audit trail: the entries of all peers that answer, in order, also after a restart', async (t) => {
  await using folder = await tempFolder('audit');
  const logger = new RecordingLogger();
  /** Both peers as new processes. */
  const start = async (): Promise<{ net: MemoryWorld; trails: [AuditTrail, AuditTrail] }> => {
    const net = new MemoryWorld();
    const peers = [await net.start({ name: 'a' }), await net.start({ name: 'b' })];
    mesh(peers);
    await net.until('the link', () => allLinked(peers));
    const trails = peers.map(({ id: self, calls }) => {
      const dataDir = join(folder.path, self);
      return new AuditTrail({
        calls,
        members: () => presentIds(state.current.members),
        file: new AuditFileOnDisk(dataDir),
        logger,
      });
    });
    return { net, trails: trails as [AuditTrail, AuditTrail] };
  };
  await mkdir(join(folder.path, idOf('a')));
  await mkdir(join(folder.path, idOf('b')));
  const first = await start();
  const [a, b] = first.trails;
  a.note(entry(1));
  b.note(entry(2, 'anna'));
  a.note(entry(3));
  // Files are read in real time, and links work in virtual time.
  await Promise.all([a.close(), b.close()]);
  const expected = [
    { ...entry(1), peer: idOf('a') },
    { ...entry(2, 'anna'), peer: idOf('b') },
    { ...entry(3), peer: idOf('a') },
  ];
  const unanswered = [idOf('c')];
  t.deepEqual(await first.net.settle(b.view()), { entries: expected, unanswered });
  t.is(logger.lines.filter(({ message }) => message === 'audit').length, 3);
  await first.net.close();

  // The process died while it wrote a line.
  await appendFile(join(folder.path, idOf('a'), 'audit.jsonl'), '{"atMs":4,"wh');
  const second = await start();
  const [again, other] = second.trails;
  again.note(entry(5));
  await Promise.all([again.close(), other.close()]);
  const last = { ...entry(5), peer: idOf('a') };
  const entries = [...expected, last];
  t.deepEqual(await second.net.settle(other.view()), { entries, unanswered });
  await second.net.close();
});

test('audit trail: the newest thousand are kept, and the file does not grow for ever', async (t) => {
  await using folder = await tempFolder('audit');
  const net = new MemoryWorld();
  const { calls } = await net.start({ name: 'a' });
  const logger = new RecordingLogger();
  const trail = new AuditTrail({
    calls,
    members: () => [idOf('a')],
    file: new AuditFileOnDisk(folder.path),
    logger,
  });
  const count = 5 * AUDIT_MAX_COUNT;
  for (let atMs = 1; atMs <= count; atMs++) {
    trail.note(entry(atMs));
    if (atMs % 500 === 0) await trail.close();
  }
  const { entries } = await trail.view();
  t.is(entries.length, AUDIT_MAX_COUNT);
  t.is(entries.at(-1)?.atMs, count);
  const text = await readFile(join(folder.path, 'audit.jsonl'), 'utf8');
  t.true(text.split('\n').filter((line) => line !== '').length < 4 * AUDIT_MAX_COUNT);

  await writeFile(join(folder.path, 'file'), '');
  const dataDir = join(folder.path, 'file');
  const other = await net.start({ name: 'b' });
  const lost = new AuditTrail({
    calls: other.calls,
    members: () => [other.id],
    file: new AuditFileOnDisk(dataDir),
    logger,
  });
  lost.note(entry(1));
  t.is((await lost.view()).entries.length, 1);
  t.true(logger.lines.some(({ level }) => level === 'warn'));
  await net.close();
});
