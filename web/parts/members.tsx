/** The members with their part of the ring, their disks and what comes in. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { formatSize, plural } from '../../src/cli/text/format.ts';
import type { ClusterView, MemberView } from '../../src/contract/values.ts';
import { shortNames } from '../words/names.ts';
import { standingOf } from '../../src/base/model/quorum.ts';
import { shareTextOf } from '../words/shares.ts';
import { isLeading, type Standing } from '../words/standing.ts';
import { useCell } from '../state/cell.ts';
import { recent } from '../state/history.ts';
import { hueOf } from './hue.ts';
import { Bar } from './bar.tsx';
import type { RingProps } from './ring.tsx';
import { Traffic } from './traffic.tsx';

const WORDS: Readonly<Record<Standing, string>> = {
  up: 'up',
  suspect: 'not responding',
  down: 'down',
  draining: 'leaving',
  left: 'has left',
  unreachable: 'not reached',
};

/** In a crowd, members with a trouble stand first, and the others are shown when asked for. */
const SHOWN_MAX_COUNT = 9;

export function Members({ view, inflow, chosen, onChoose }: RingProps): JSX.Element {
  const { members } = view;
  const [showsAll, showAll] = useState(false);
  const names = shortNames(members.map(({ address }) => address));
  const isCrowd = members.length > SHOWN_MAX_COUNT;
  const isCalm = (member: MemberView): number => Number(standingOf(member) === 'up');
  const shown =
    isCrowd && !showsAll
      ? members.toSorted((a, b) => isCalm(a) - isCalm(b)).slice(0, SHOWN_MAX_COUNT)
      : members;
  return (
    <div class={`members ${isCrowd ? 'is-crowd' : ''}`}>
      <div class="member member-titles soft" aria-hidden="true">
        <span />
        <span>peer</span>
        <span>cache</span>
        <span>last 10 minutes</span>
        <span class="member-share">share</span>
      </div>
      <ul>
        {shown.map((member) => (
          <Row
            key={member.id}
            {...{ member, view, onChoose }}
            name={names.get(member.address) ?? member.address}
            inflow={inflow.get(member.id) ?? 0}
            isChosen={chosen === member.id}
          />
        ))}
      </ul>
      {members.length === 1 && (
        <p class="soft">
          {plural(1, 'peer')} keeps one copy of everything. Start more peers to share the work and
          to survive the loss of a disk.
        </p>
      )}
      {isCrowd && (
        <button
          type="button"
          class="quiet"
          onClick={() => {
            showAll(!showsAll);
          }}
        >
          {showsAll ? 'Show fewer' : `Show all ${members.length} peers`}
        </button>
      )}
    </div>
  );
}

function Row({
  member,
  view,
  name,
  inflow,
  isChosen,
  onChoose,
}: {
  readonly member: MemberView;
  readonly view: ClusterView;
  readonly name: string;
  readonly inflow: number;
  readonly isChosen: boolean;
  readonly onChoose: (id: string | undefined) => void;
}): JSX.Element {
  const { id, address, zone, labels = [] } = member;
  const { peers = [], stepMs = 1 } = useCell(recent).value ?? {};
  const standing = standingOf(member);
  const told = peers.find(({ peerId }) => peerId === id);
  return (
    <li
      class={`member is-${standing} ${isChosen ? 'is-chosen' : ''}`}
      style={{ '--hue': hueOf(id, view.members) }}
      onPointerEnter={() => {
        onChoose(id);
      }}
      onPointerLeave={() => {
        onChoose(undefined);
      }}
    >
      <span class="chip" aria-hidden="true" />
      <div class="member-name">
        <strong title={`${address} ${id}`}>{name}</strong>
        <span class="tags">
          {isLeading(member, view) && <span class="tag strong">leader</span>}
          {standing !== 'up' && <span class="tag bad">{WORDS[standing]}</span>}
          {member.self && <span class="tag">this peer</span>}
          {zone !== '' && <span class="tag">zone {zone}</span>}
          {labels.map((label) => (
            <span key={label} class="tag">
              {label}
            </span>
          ))}
        </span>
      </div>
      <Disk member={member} />
      <div class="member-traffic">
        {told && <Traffic {...{ address, series: told.series, stepMs, inflow }} />}
        {!told && inflow > 0 && `${formatSize(inflow)}/s in`}
      </div>
      <span class="member-share">{shareTextOf(view, id)}</span>
    </li>
  );
}

function Disk({ member }: { readonly member: MemberView }): JSX.Element {
  const { address, usedBytes, capacityBytes = 0 } = member;
  if (usedBytes === undefined) return <span class="member-disk soft">not known</span>;
  const share = capacityBytes > 0 ? usedBytes / capacityBytes : 0;
  return (
    <div class="member-disk">
      <Bar label={`Cache of ${address}`} parts={[{ share }]} />
      <span>
        {formatSize(usedBytes)} <span class="soft">of {formatSize(capacityBytes)}</span>
      </span>
    </div>
  );
}
