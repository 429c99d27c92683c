/** The first page: is anything wrong, is my data there, and who holds it. */
import type { JSX } from 'preact';
import { isWaiting } from '../../src/base/waits/reader-rows.ts';
import { Guests } from '../parts/guests.tsx';
import { useState } from 'preact/hooks';
import { formatSize } from '../../src/base/units.ts';
import { plural } from '../../src/cli/text/format.ts';
import type { ClusterView } from '../../src/contract/values.ts';
import { Loaded } from '../parts/loaded.tsx';
import { Members } from '../parts/members.tsx';
import { Problem } from '../parts/problem.tsx';
import { ReadIt } from '../parts/read-it.tsx';
import { Ring } from '../parts/ring.tsx';
import { RunningLoads } from '../parts/running-loads.tsx';
import { Waiting } from '../parts/waiting.tsx';
import { FindingList } from '../parts/finding-list.tsx';
import { useCell } from '../state/cell.ts';
import { link } from '../state/book.ts';
import { active, cluster, faults, loads, readers } from '../state/polled.ts';
import { outdated } from '../state/polled-cell.ts';
import { rates } from '../state/rates.ts';
import { findingsOf, isUrgent, type Finding } from '../../src/findings/findings.ts';
import { isLeading } from '../words/standing.ts';

export function ClusterPage(): JSX.Element {
  const { value: view, error } = useCell(cluster);
  const { peers: inflow } = useCell(rates);
  const findings = findingsOf({
    view,
    probed: useCell(faults).value,
    readers: useCell(readers).value?.readers,
    loads: useCell(loads).value,
    jobs: useCell(active).value?.jobs.filter(({ state }) => state !== 'WAITING'),
  });
  const [chosen, choose] = useState<string | undefined>(undefined);
  const isLost = useCell(link).lostSinceMs !== undefined;
  // The frame of the page says why.
  if (!view && isLost) return <></>;
  if (!view) return error ? <Problem error={error} /> : <Waiting />;
  return (
    <>
      {!isLost && (
        <>
          <Verdict view={view} findings={findings} />
          <FindingList findings={findings} />
        </>
      )}
      <RunningLoads />
      <section class="ring-and-members card" aria-label="Members">
        <Ring view={view} inflow={inflow} chosen={chosen} onChoose={choose} />
        <Members view={view} inflow={inflow} chosen={chosen} onChoose={choose} />
      </section>
      <Guests view={view} />
      <Loaded />
      <ReadIt view={view} />
    </>
  );
}

function Verdict({
  view,
  findings,
}: {
  readonly view: ClusterView;
  readonly findings: readonly Finding[];
}): JSX.Element {
  const urgent = findings.filter(isUrgent);
  const weight = findings.some((each) => each.level === 'wrong')
    ? 'bad'
    : urgent.length > 0
      ? 'warn'
      : 'good';
  const found = useCell(faults);
  const waits = useCell(readers).value;
  const isOutdated = useCell(outdated) !== undefined;
  const unsure =
    found.error || isOutdated
      ? 'The checks have no result'
      : !found.value && 'The peers check themselves';
  const { members } = view;
  const leader = members.find((member) => isLeading(member, view));
  const up = members.filter(({ state, reachable }) => state === 'up' && reachable !== false);
  const usedBytes = members.reduce((sum, member) => sum + (member.usedBytes ?? 0), 0);
  return (
    <header class={`verdict verdict-${unsure && weight === 'good' ? 'warn' : weight}`}>
      <h1>
        <span class="lamp" aria-hidden="true" />
        {urgent.length === 0
          ? unsure || 'All is well'
          : `${plural(urgent.length, 'thing')} to look at`}
      </h1>
      <p>
        {up.length === members.length
          ? `${plural(members.length, 'peer')} up`
          : `${up.length} of ${plural(members.length, 'peer')} up`}
        {view.guests && `, ${plural(view.guests.length, 'guest')}`}
        {leader ? `, led by ${leader.address}` : ', no leader at the moment'}
        {`, ${formatSize(usedBytes)} in the caches`}
      </p>
      {waits && !waits.readers.some(isWaiting) && <p>{waits.sentence}</p>}
    </header>
  );
}
