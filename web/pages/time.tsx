/** The last hour: what clients read, where it came from, what the stores had to do. */
import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { formatCount, formatPercent, formatSize } from '../../src/cli/text/format.ts';
import type { ClusterHistory } from '../../src/contract/values.ts';
import { Chart } from '../parts/chart.tsx';
import { Problem } from '../parts/problem.tsx';
import { Waiting } from '../parts/waiting.tsx';
import { useCell } from '../state/cell.ts';
import { history } from '../state/history.ts';
import { cluster } from '../state/polled.ts';
import { seriesOf, totalOf } from '../words/series.ts';
import { namesOf } from '../words/names.ts';

const BYTE_INCREMENTS = Array.from({ length: 50 }, (_, power) => 2 ** power);

export function TimePage(): JSX.Element {
  const { value, error } = useCell(history);
  const [peer, setPeer] = useState('');
  return (
    <>
      <div class="section-head">
        <h1>The last hour</h1>
        {value && value.peers.length > 1 && (
          <select
            class="peer-choice"
            aria-label="Peer"
            value={peer}
            onInput={({ currentTarget }) => {
              setPeer(currentTarget.value);
            }}
          >
            <option value="">all peers</option>
            {value.peers.map(({ peerId, address }) => (
              <option key={peerId} value={peerId}>
                {address}
              </option>
            ))}
          </select>
        )}
      </div>
      {error && <Problem error={error} />}
      {!value && !error && <Waiting />}
      {value && <Charts history={value} peer={peer === '' ? undefined : peer} />}
    </>
  );
}

function Charts({
  history: told,
  peer,
}: {
  readonly history: ClusterHistory;
  readonly peer: string | undefined;
}): JSX.Element {
  const { stepMs, endsAtMs, unanswered } = told;
  const members = useCell(cluster).value?.members ?? [];
  const silent = unanswered.map((id) => members.find((each) => each.id === id)?.address ?? id);
  const { series, times, perSecond } = useMemo(() => {
    const sums = seriesOf(told, peer);
    const count = sums.readBytes.length;
    return {
      series: sums,
      times: Array.from(sums.readBytes, (_, place) =>
        Math.round((endsAtMs - (count - 1 - place) * stepMs) / 1000),
      ),
      perSecond: (values: readonly (number | null)[]) =>
        values.map((value) => (value === null ? null : (1000 * value) / stepMs)),
    };
  }, [told, peer]);
  const hits = totalOf(series.cacheHits);
  const asked = hits + totalOf(series.cacheMisses);
  const rate = (value: number): string => `${formatSize(value)}/s`;
  const count = (value: number): string =>
    `${value < 10 && value % 1 !== 0 ? value.toFixed(1) : formatCount(value)}/s`;
  return (
    <>
      {silent.length > 0 && (
        <p class="soft">{namesOf(silent)} did not answer: their part is missing.</p>
      )}
      <dl class="figures-grid card">
        <Figure name="read by clients" value={formatSize(totalOf(series.readBytes))} />
        <Figure name="found in the caches" value={formatPercent(hits, asked).replace(/^-$/, '–')} />
        <Figure name="read from the stores" value={formatSize(totalOf(series.storeBytes))} />
        <Figure name="store requests" value={formatCount(totalOf(series.storeRequests))} />
      </dl>
      <Chart
        title="Throughput"
        times={times}
        format={rate}
        increments={BYTE_INCREMENTS}
        lines={[
          { name: 'to clients', colour: 'line-1', values: perSecond(series.readBytes) },
          { name: 'into the caches', colour: 'line-2', values: perSecond(series.loadedBytes) },
          { name: 'from the stores', colour: 'line-3', values: perSecond(series.storeBytes) },
        ]}
      />
      <div class="charts">
        <Chart
          title="Hits and misses"
          times={times}
          format={count}
          lines={[
            { name: 'hits', colour: 'good-fill', values: perSecond(series.cacheHits) },
            { name: 'misses', colour: 'warn-fill', values: perSecond(series.cacheMisses) },
          ]}
        />
        <Chart
          title="Requests to the stores"
          times={times}
          format={count}
          lines={[{ name: 'requests', colour: 'line-3', values: perSecond(series.storeRequests) }]}
        />
      </div>
    </>
  );
}

function Figure({ name, value }: { readonly name: string; readonly value: string }): JSX.Element {
  return (
    <div>
      <dt>{name}</dt>
      <dd>{value}</dd>
    </div>
  );
}
