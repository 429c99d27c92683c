/** The guests, with what they hold and lack. Those that lack something come first. */
import type { JSX } from 'preact';
import { groupBy } from '../../src/base/collections/group-by.ts';
import { isSelected } from '../../src/base/model/copies.ts';
import { formatSize } from '../../src/base/units.ts';
import type { ClusterView } from '../../src/contract/values.ts';
import { book } from '../state/book.ts';
import { useCell } from '../state/cell.ts';
import { byAddress, namesOf } from '../words/names.ts';
import { LongTable } from './long-table.tsx';

type Guest = NonNullable<ClusterView['guests']>[number];

const STANDINGS = ['faulty', 'without room', 'copying', 'complete', 'not selected'] as const;

export function Guests({ view }: { readonly view: ClusterView }): JSX.Element | null {
  const loads = [...useCell(book).jobs.values()].filter(({ on }) => on);
  if (!view.guests) return null;
  const rankOf = (guest: Guest): number => STANDINGS.indexOf(standingOf(guest));
  const guests = view.guests.toSorted((a, b) => rankOf(a) - rankOf(b) || byAddress(a, b));
  const counts = [...groupBy(guests, (guest) => [standingOf(guest)])].map(
    ([standing, alike]) => `${alike.length} ${standing}`,
  );
  const rows = guests.map((guest) => {
    const { address, zone, labels, keptBytes, selectedBytes, usedBytes, capacityBytes } = guest;
    const tags = [
      ...(guest.self ? ['this peer'] : []),
      ...(zone ? [`zone ${zone}`] : []),
      ...labels,
    ];
    const own = loads.filter(({ on = [] }) => selectedBytes > 0 && isSelected(labels, on));
    const paths = [...new Set(own.map(({ path }) => path))];
    const cells = [
      <span key="tags" class="tags">
        {tags.map((tag) => (
          <span key={tag} class="tag">
            {tag}
          </span>
        ))}
      </span>,
      namesOf(paths) || '-',
      selectedBytes > 0 ? `${formatSize(keptBytes)} of ${formatSize(selectedBytes)}` : '-',
      <span key="lack" class={rankOf(guest) < STANDINGS.indexOf('copying') ? 'is-bad' : ''}>
        {lackOf(guest)}
      </span>,
      `${formatSize(usedBytes)} of ${formatSize(capacityBytes)}`,
    ];
    return { name: address, words: [...tags, ...paths, standingOf(guest)].join(' '), cells };
  });
  return (
    <LongTable
      title="Guests"
      columns={['guest', 'labels', 'its loads', '>holds', 'lacks', '>cache']}
      rows={rows}
    >
      <p class="soft">{counts.join(', ')}</p>
    </LongTable>
  );
}

function standingOf(guest: Guest): (typeof STANDINGS)[number] {
  if (guest.fault !== undefined) return 'faulty';
  if (guest.leftOutBytes > 0) return 'without room';
  if (guest.keptBytes < guest.selectedBytes) return 'copying';
  return guest.selectedBytes > 0 ? 'complete' : 'not selected';
}

function lackOf({ selectedBytes, keptBytes, leftOutBytes, fault }: Guest): string {
  const comingBytes = selectedBytes - keptBytes - leftOutBytes;
  const lacks = [
    leftOutBytes > 0 && `no room for ${formatSize(leftOutBytes)}`,
    comingBytes > 0 && `${formatSize(comingBytes)} to copy`,
    fault,
  ];
  return lacks.filter(Boolean).join('; ') || 'nothing';
}
