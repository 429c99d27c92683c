/** Tells on every page that it is out of date, and why: this peer is silent, cut off, or fails a request. */
import type { JSX } from 'preact';
import { useCell } from '../state/cell.ts';
import { book, link } from '../state/book.ts';
import { cluster } from '../state/polled.ts';
import { outdated } from '../state/polled-cell.ts';
import { meaningOf } from '../words/problems.ts';
import { sentenceOf } from '../words/sentence.ts';
import { clockOf } from '../words/time.ts';
import { Icon } from './icon.tsx';

export function LostLink(): JSX.Element | null {
  const { lostSinceMs, reason } = useCell(link);
  const { isRead } = useCell(book);
  const members = useCell(cluster).value?.members ?? [];
  if (lostSinceMs === undefined) return <Lag />;
  const others = members.filter(({ self, state }) => !self && state === 'up');
  return (
    <div class="banner bad" role="alert">
      <Icon name="bad" />
      <div>
        <strong>
          {isRead ? `No news from ${location.host}` : `${location.host} is not ready`}
        </strong>
        <p>{sentenceOf(reason ?? '')}</p>
        <p>
          {isRead && `What you see was true at ${clockOf(lostSinceMs)}. `}
          The page goes on by itself.
        </p>
        {others.length > 0 && (
          <p>
            Other peers show the same cluster:{' '}
            {others.slice(0, 5).map(({ id, address }) => (
              <a key={id} class="peer-link" href={`${location.protocol}//${address}/`}>
                {address}
              </a>
            ))}
          </p>
        )}
      </div>
    </div>
  );
}

function Lag(): JSX.Element | null {
  const lag = useCell(outdated);
  const isCutOff = useCell(cluster).value?.stale === true;
  if (!lag && !isCutOff) return null;
  const { trueAtMs, error } = lag ?? {};
  return (
    <div class="banner warn" role="status">
      <Icon name="bad" />
      <div>
        <strong>This page may be out of date</strong>
        {isCutOff && <p>This peer has no contact with a leader, so it shows what it knew last.</p>}
        {lag && (
          <p title={error?.message}>
            {trueAtMs === undefined
              ? 'A part of it is missing. '
              : `A part of it was last true at ${clockOf(trueAtMs)}. `}
            {error ? sentenceOf(meaningOf(error.code).title) : 'The answer to a request is late.'}
          </p>
        )}
      </div>
    </div>
  );
}
