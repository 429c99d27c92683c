/** What can be done with a path: load it, keep it, let go of it. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { formatSize } from '../../src/cli/text/format.ts';
import type { RuleAnswer } from '../../src/client/responses.ts';
import type { FreeEvent, FreeReport } from '../../src/retention/cache-report.ts';
import { ask, askLines, query } from '../state/api.ts';
import { usePublished } from '../state/published.ts';
import { useRights } from '../state/rights.ts';
import { to } from '../state/route.ts';
import { useAnswer, useDeed } from '../state/use-answer.ts';
import { Icon } from './icon.tsx';
import { Problem } from './problem.tsx';
import { Warning } from './warnings.tsx';
import { useFocus } from './use-focus.ts';

export function PathButtons({ path }: { readonly path: string }): JSX.Element {
  const rules = useAnswer<{ readonly rules: readonly RuleAnswer[] }>(
    `v1/cache/rules${query({ path })}`,
  );
  const rights = useRights();
  const { isKnown, snapshot } = usePublished(path);
  const { run, isBusy, error } = useDeed();
  const [warning, setWarning] = useState<string | undefined>(undefined);
  const [isAsking, setAsking] = useState(false);
  const [freed, setFreed] = useState<FreeReport | undefined>(undefined);
  const pinnedBy = rules.value?.rules.findLast(({ pinned }) => pinned === true)?.path;
  const inLoadBytes = (freed?.leased.bytes ?? 0) - (freed?.inSnapshots?.bytes ?? 0);
  const pin = (): void => {
    run(async () => {
      const pinned = pinnedBy === path ? null : true;
      const request = { method: 'POST', body: { path, pinned } } as const;
      setWarning((await ask<{ warning?: string }>('v1/cache/rules', request)).warning);
    });
  };
  const free = (): void => {
    run(async () => {
      setAsking(false);
      const request = { method: 'POST', body: { path } } as const;
      for await (const event of askLines<FreeEvent>('v1/cache/free', request)) {
        if ('report' in event) setFreed(event.report);
      }
    });
  };
  return (
    <>
      <div class="buttons">
        {isKnown && rights.mayPublish(path, snapshot) && (
          <a class="button" href={to('loads/new', { path })}>
            <Icon name="load" /> Load it
          </a>
        )}
        {rights.isAdminOf(path) && (pinnedBy === undefined || pinnedBy === path) ? (
          <button type="button" disabled={isBusy} onClick={pin} aria-pressed={pinnedBy === path}>
            <Icon name="pin" /> {pinnedBy === path ? 'Pinned' : 'Pin it'}
          </button>
        ) : (
          pinnedBy !== undefined && (
            <span class="soft">{pinnedBy === path ? 'pinned' : `pinned with ${pinnedBy}`}</span>
          )
        )}
        {isAsking ? (
          <Confirmation
            onYes={free}
            onNo={() => {
              setAsking(false);
            }}
          />
        ) : (
          rights.mayLoad(path) && (
            <button
              type="button"
              disabled={isBusy}
              onClick={() => {
                setAsking(true);
              }}
            >
              <Icon name="trash" /> {isBusy ? 'Working …' : 'Free it'}
            </button>
          )
        )}
      </div>
      {error && <Problem error={error} />}
      <Warning text={warning} />
      {freed && (
        <p class="soft" role="status">
          {formatSize(freed.freed.bytes)} were freed.
          {freed.pinned.bytes > 0 && ` ${formatSize(freed.pinned.bytes)} are pinned and stay.`}
          {inLoadBytes > 0 && ` ${formatSize(inLoadBytes)} belong to a running load.`}
          {freed.inSnapshots && ` ${formatSize(freed.inSnapshots.bytes)} belong to snapshots.`}
          {freed.peers.some((peer) => peer.error !== undefined) &&
            ' Peers that did not answer free their part when they are back.'}
        </p>
      )}
    </>
  );
}

function Confirmation({
  onYes,
  onNo,
}: {
  readonly onYes: () => void;
  readonly onNo: () => void;
}): JSX.Element {
  const no = useFocus<HTMLButtonElement>();
  return (
    <span class="confirm" role="group" aria-label="Free it?">
      Remove it from all caches? The store keeps it.
      <button type="button" class="danger" onClick={onYes}>
        Free it
      </button>
      <button type="button" ref={no} onClick={onNo}>
        No
      </button>
    </span>
  );
}
