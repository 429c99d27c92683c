/** What has changed between two snapshots of a directory, which the viewer chooses. */
import type { JSX } from 'preact';
import { snapshotText } from '../words/snapshots.ts';
import { useEffect, useState } from 'preact/hooks';
import type {
  DiffEvent,
  FileChange,
  SnapshotDiff,
} from '../../src/base/model/reports/file-changes.ts';
import { changedCountOf, totalsText } from '../../src/cli/text/file-changes.ts';
import type { SnapshotStatus } from '../../src/contract/values.ts';
import { askLines, query, Refusal } from '../state/api.ts';
import type { Answer } from '../state/polled-cell.ts';
import { ChangeList } from './change-list.tsx';
import { Problem } from './problem.tsx';

const NAMED_MAX_COUNT = 100;
/** Larger snapshots are compared only on request, since the peers have to list both. */
const UNASKED_MAX_COUNT = 20_000;

interface Compared {
  readonly changes: readonly FileChange[];
  readonly report: SnapshotDiff;
}

/** @param all at least two, the oldest first */
export function SnapshotChanges({
  path,
  all,
}: {
  readonly path: string;
  readonly all: readonly SnapshotStatus[];
}): JSX.Element {
  const [chosen, setChosen] = useState<{ readonly from?: string; readonly to?: string }>({});
  const [wanted, setWanted] = useState<string | undefined>(undefined);
  const named = (id?: string) => all.find((each) => each.id === id);
  const to = named(chosen.to) ?? all.find(({ current }) => current) ?? all.at(-1);
  const from = named(chosen.from) ?? named(to?.predecessor) ?? all.findLast((each) => each !== to);
  const address = `v1/snapshots/diff${query({ path, from: from?.id ?? '', to: to?.id ?? '', limit: NAMED_MAX_COUNT })}`;
  const isAsked =
    wanted === address || [from, to].every((each) => (each?.fileCount ?? 0) <= UNASKED_MAX_COUNT);
  const { value, error } = useDiff(isAsked ? address : undefined);
  const choice = (side: 'from' | 'to', label: string, snapshot: SnapshotStatus | undefined) => (
    <label>
      {label}
      <select
        value={snapshot?.id}
        onInput={(event) => setChosen({ ...chosen, [side]: event.currentTarget.value })}
      >
        {all.toReversed().map((each) => (
          <option key={each.id} value={each.id}>
            {snapshotText(each)}
          </option>
        ))}
      </select>
    </label>
  );
  return (
    <section class="card snapshot-changes" aria-label="Changes between two snapshots">
      <div class="pair">
        {choice('from', 'Changes from', from)}
        {choice('to', 'to', to)}
      </div>
      {!isAsked && (
        <button type="button" onClick={() => setWanted(address)}>
          Compare them
        </button>
      )}
      {isAsked && !value && !error && <p class="waiting">Comparing …</p>}
      {error && <Problem error={error} />}
      {value && (
        <>
          <strong role="status">{totalsText(value.report)}</strong>
          <ChangeList root={path} changes={value.changes} count={changedCountOf(value.report)} />
        </>
      )}
    </section>
  );
}

function useDiff(address: string | undefined): Answer<Compared> {
  const [answer, setAnswer] = useState<Answer<Compared>>({});
  useEffect(() => {
    setAnswer({});
    if (address === undefined) return undefined;
    const gone = new AbortController();
    const { signal } = gone;
    compare(address, signal).then(
      (value) => {
        if (!signal.aborted) setAnswer({ value });
      },
      (error: unknown) => {
        if (!signal.aborted && error instanceof Refusal) setAnswer({ error });
      },
    );
    return () => gone.abort();
  }, [address]);
  return answer;
}

async function compare(address: string, signal: AbortSignal): Promise<Compared> {
  const changes: FileChange[] = [];
  for await (const line of askLines<DiffEvent>(address, { signal })) {
    if ('report' in line) return { changes, report: line.report };
    // The peer repeats its last line while it has no new one.
    if (line.offset === changes.length) changes.push(...line.changes);
  }
  throw new Refusal('unreachable', 0, 'the comparison has ended early');
}
