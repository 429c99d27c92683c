/** The plan of a load: does it fit, what comes, from where, at whose cost. */
import type { JSX } from 'preact';
import { formatCount, formatDurationRange, formatSize, plural } from '../../src/cli/text/format.ts';
import { changedCountOf, changesText } from '../../src/cli/text/file-changes.ts';
import type { LoadPlan, PlannedPeer } from '../../src/load/job/report/load-plan.ts';
import { useCell } from '../state/cell.ts';
import type { usePlan } from '../state/plan.ts';
import { cluster } from '../state/polled.ts';
import { byAddress } from '../words/names.ts';
import { Bar } from './bar.tsx';
import { ChangeList } from './change-list.tsx';
import { hueOf } from './hue.ts';
import { Icon } from './icon.tsx';
import { Problem } from './problem.tsx';

const EVICTIONS_MAX_COUNT = 5;

export function PlanView({
  plan: { value: plan, error, isPlanning },
  isAsked,
}: {
  readonly plan: ReturnType<typeof usePlan>;
  readonly isAsked: boolean;
}): JSX.Element {
  return (
    <section class={`plan ${isPlanning ? 'is-old' : ''}`} aria-label="Plan" aria-live="polite">
      {!isAsked && (
        <p class="soft">Name a path: here you see what the load will do, before anything moves.</p>
      )}
      {isAsked && !plan && !error && <p class="waiting">Making a plan …</p>}
      {error && <Problem error={error} />}
      {plan && <Planned plan={plan} />}
    </section>
  );
}

function Planned({ plan }: { readonly plan: LoadPlan }): JSX.Element {
  const { counters, storeRequests, time, warnings, evictions, filtered, changes } = plan;
  const requests = storeRequests.list + storeRequests.head + storeRequests.get;
  const [weight, verdict] = verdictOf(plan);
  return (
    <>
      <div class={`banner ${weight}`}>
        <Icon name={weight === 'warn' || weight === 'bad' ? 'bad' : 'good'} />
        <div>
          <strong>{verdict}</strong>
          {[...warnings, ...(plan.caveats ?? [])].map((warning) => (
            <p key={warning}>{warning}</p>
          ))}
        </div>
      </div>
      <dl class="figures-grid card">
        <Figure name="files" value={formatCount(counters.loadedFiles)}>
          {counters.skippedFiles > 0 && `${formatCount(counters.skippedFiles)} are there`}
        </Figure>
        {time && (
          <Figure name="takes" value={formatDurationRange(time.minMs, time.maxMs)}>
            {`as ${plural(time.jobs, 'load')} before`}
          </Figure>
        )}
        <Figure name="from the store" value={formatSize(counters.ufsBytes)}>
          {plural(requests, 'request')}
        </Figure>
        {counters.removedFiles > 0 && (
          <Figure name="to remove" value={formatCount(counters.removedFiles)}>
            deleted in the store
          </Figure>
        )}
        {filtered
          .filter(({ files }) => files > 0)
          .map(({ filter, files, bytes }) => (
            <Figure key={filter} name={`left out by ${filter}`} value={formatSize(bytes)}>
              {plural(files, 'file')}
            </Figure>
          ))}
      </dl>
      {changes && (
        <section class="card planned-changes">
          <h2>For readers</h2>
          <p>{changesText(changes)}</p>
          {changes.totals && (
            <ChangeList
              root={plan.spec.path}
              changes={changes.examples ?? []}
              count={changedCountOf(changes.totals)}
            />
          )}
        </section>
      )}
      <Room peers={plan.peers} />
      {evictions.length > 0 && (
        <section class="card evictions">
          <h2>Makes room by evicting</h2>
          <ul>
            {evictions.slice(0, EVICTIONS_MAX_COUNT).map(({ path, rule, bytes }) => (
              <li key={`${path ?? ''} ${rule ?? ''}`}>
                <span class="path">{path ?? 'what you may not see'}</span> {formatSize(bytes)}
              </li>
            ))}
            {evictions.length > EVICTIONS_MAX_COUNT && (
              <li class="soft">and {formatCount(evictions.length - EVICTIONS_MAX_COUNT)} more</li>
            )}
          </ul>
        </section>
      )}
    </>
  );
}

function verdictOf({
  fits,
  counters,
  warnings,
  changes,
  complete,
}: LoadPlan): readonly ['good' | 'note' | 'warn' | 'bad', string] {
  if (!fits) return ['bad', 'It does not fit'];
  if (!complete)
    return ['warn', 'The plan is incomplete, so it is not known whether the load fits'];
  if (counters.loadedFiles > 0)
    return ['note', `It fits: ${formatSize(counters.loadedBytes)} will be loaded`];
  if (changes?.differs)
    return ['note', 'Nothing has to be fetched, but readers will get other files'];
  const isThere = counters.skippedFiles > 0 && counters.failedFiles === 0;
  return isThere
    ? [warnings.length > 0 ? 'warn' : 'good', 'Everything is there already']
    : ['warn', 'Nothing will be loaded'];
}

function Figure({
  name,
  value,
  children,
}: {
  readonly name: string;
  readonly value: string;
  readonly children?: JSX.Element | string | false;
}): JSX.Element {
  return (
    <div>
      <dt>{name}</dt>
      <dd>{value}</dd>
      {children !== undefined && children !== false && <dd class="soft">{children}</dd>}
    </div>
  );
}

/** What each cache holds after the load. */
function Room({ peers }: { readonly peers: readonly PlannedPeer[] }): JSX.Element {
  const members = useCell(cluster).value?.members ?? peers.map(({ peerId: id }) => ({ id }));
  return (
    <ul class="card room" aria-label="Caches after the load">
      {peers.toSorted(byAddress).map((peer) => {
        const { peerId, address, capacityBytes = 0, storedBytes } = peer;
        const { usedAfterBytes = storedBytes } = peer;
        const whole = Math.max(1, capacityBytes);
        return (
          <li key={peerId} style={{ '--hue': hueOf(peerId, members) }}>
            <span class="room-name">
              <span class="chip" aria-hidden="true" /> {address}
            </span>
            <Bar
              label={`Room on ${address}`}
              parts={[
                { share: (usedAfterBytes - storedBytes) / whole, kind: 'is-there' },
                { share: storedBytes / whole, kind: 'is-peer' },
              ]}
            />
            <span class={peer.lackingBytes > 0 ? 'is-bad' : ''}>
              {peer.lackingBytes > 0
                ? `${formatSize(peer.lackingBytes)} too much`
                : `+ ${formatSize(storedBytes)}`}
            </span>
          </li>
        );
      })}
    </ul>
  );
}
