/** The end of a run: minutes in which the bucket changes and people read, but nobody loads or lists. */
import { AGE_MAX_MS } from '../../support/history/follow-judge.ts';
import type { Chance } from '../raft/chance.ts';
import { ABSENT, DIRECTORIES, filesIn, type Content, type Step } from './manual/steps.ts';

const STRETCH_SHARE = 0.4;
const EVENT_COUNT = 4;
/** Above the contents that other steps draw. */
const FIRST_CONTENT = 3000;

export function drawStretch(chance: Chance): Step[] {
  if (!chance.hit(STRETCH_SHARE)) return [];
  const path = chance.pick(DIRECTORIES)!;
  const admin = { by: 'admin', at: 0, path } as const;
  const stored = new Map<string, Content>();
  let lastContent = FIRST_CONTENT;
  const change = (share: number, contentOf: (file: string) => Content): Step => {
    const files = filesIn(path).filter(() => chance.hit(share));
    for (const file of files) stored.set(file, contentOf(file));
    return {
      kind: 'change',
      contents: Object.fromEntries(files.map((it) => [it, stored.get(it)!])),
    };
  };
  const rewrite = () => change(0.5, () => (chance.hit(0.3) ? ABSENT : ++lastContent));
  const read = (): Step => ({ ...admin, kind: 'read', at: chance.whole(0, 4), isUnlisted: true });
  const wait = (seconds: number): Step => ({ kind: 'wait', seconds });
  const late = wait(Math.ceil(AGE_MAX_MS / 1000));
  const rule = (freshness: string | null): Step => ({
    ...admin,
    kind: 'rule',
    change: { freshness },
  });
  const fault = (): Step => ({
    kind: chance.pick(['stall', 'restart', 'crash', 'wipe'] as const)!,
    at: chance.whole(0, 4),
    seconds: chance.pick([4, 12])!,
  });
  const events: (() => Step[])[] = [
    () => [rewrite(), wait(chance.pick([2, 35])!)],
    () => [rewrite(), late],
    () => [change(1, () => ABSENT), late],
    // The same bytes get a later time.
    () => [wait(2), change(0.5, (file) => stored.get(file)!), late],
    () => [fault(), rewrite(), read(), wait(15)],
    () => [{ kind: 'die', at: chance.whole(0, 4), count: 1 }, rewrite()],
    () => [rule(chance.pick(['always', '3s'])!), rewrite(), read(), rule(null)],
  ];
  return [
    change(1, () => ++lastContent),
    { ...admin, kind: 'load', load: { path }, isDetached: false },
    read(),
    ...Array.from({ length: EVENT_COUNT }, () => [...chance.pick(events)!(), read()]).flat(),
    late,
    read(),
  ];
}
