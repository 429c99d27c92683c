/** Peers of this build open what peers of a release wrote, and answer the same on it. */
import { execFileSync } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { sampled } from '../../support/depth.ts';
import { requires } from '../../support/requires.ts';
import { tempFolder } from '../../support/temp-folder.ts';
import { nameOf, PREVIOUS, RELEASES } from './releases.ts';
import { missingNetwork, onStoredData, storedFilesOf } from './stored-data.ts';
import type { Answers } from './stored-peers.ts';

const PROGRAM = join(process.cwd(), 'build/program/cli/main.js');
const SNAPSHOT_COPY_COUNT = 2;

for (const release of sampled([RELEASES[0]!, PREVIOUS], RELEASES.slice(1, -1))) {
  requires(missingNetwork())(
    `stored data of ${nameOf(release)}: members, jobs, rules, mounts, rights, frees, writes and every byte are there, without the under store`,
    async (t) => {
      await using folder = await tempFolder('stored');
      const { archive, answers } = storedFilesOf(release);
      execFileSync('tar', ['-xzf', archive, '-C', folder.path]);
      const released = JSON.parse(await readFile(answers, 'utf8'), withoutRetired) as Answers;
      const current = await onStoredData('read', PROGRAM, folder.path);
      t.true(Object.keys(released.files).length > 5);
      const expected = withoutStandIns(released, current);
      t.deepEqual(knownPart(withoutStandIns(current, released), expected), expected);
      for (const { path, peerBytes } of expected.cached.filter(isOfSnapshot(released)))
        t.true(Object.keys(peerBytes).length >= SNAPSHOT_COPY_COUNT, `the copies of ${path}`);
    },
  );
}

/** Clients do not see this option of stored jobs and schedules. */
function withoutRetired(name: string, value: unknown): unknown {
  return name === 'evenPinned' ? undefined : value;
}

function isOfSnapshot({ snapshots }: Answers): (file: { readonly path: string }) => boolean {
  return ({ path }) => !!snapshots?.snapshots.some(({ root }) => path.startsWith(`${root}/`));
}

/**
 * While a peer has not started yet, the others may give its files of snapshots to a further peer, which drops
 * them when the owners are back. So only the copies count that both answers have.
 */
function withoutStandIns(own: Answers, other: Answers): Answers {
  const cached = own.cached.map((file) => {
    const there = other.cached.find(({ path }) => path === file.path);
    if (!there || !isOfSnapshot(own)(file)) return file;
    const further = Object.keys(file.peerBytes).filter((id) => !(id in there.peerBytes));
    const kept = Object.entries(file.peerBytes).filter(([id]) => !further.includes(id));
    const replicaBytes = file.replicaBytes.slice(0, file.replicaBytes.length - further.length);
    return { ...file, peerBytes: Object.fromEntries(kept), replicaBytes };
  });
  return { ...own, cached };
}

/** `current` without the members that the release did not have. */
function knownPart(current: unknown, released: unknown): unknown {
  if (Array.isArray(current) && Array.isArray(released)) {
    return current.map((item, index) => knownPart(item, released[index]));
  }
  if (!isObject(current) || !isObject(released)) return current;
  return Object.fromEntries(
    Object.keys(released)
      .filter((name) => name in current)
      .map((name) => [name, knownPart(current[name], released[name])]),
  );
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
