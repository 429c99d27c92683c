/**
 * The ring as a drawing. Each member has an arc as long as its share of the data; the coloured part of the
 * arc is how full its cache is. Where bytes come in, lines run from the middle to the arc.
 */
import type { JSX } from 'preact';
import type { ClusterView, MemberView } from '../../src/contract/values.ts';
import { formatSize } from '../../src/cli/text/format.ts';
import { standingOf } from '../../src/base/model/quorum.ts';
import { shareTextOf } from '../words/shares.ts';
import { isLeading, type Standing } from '../words/standing.ts';
import { hueOf } from './hue.ts';

const RADIUS = 150;
const INNER = 86;
const WIDTH = 26;
/** Between the round ends of two arcs, in radians. */
const GAP = 0.035;

interface Arc {
  readonly member: MemberView;
  readonly standing: Standing;
  readonly from: number;
  readonly to: number;
  readonly isRound: boolean;
}

export interface RingProps {
  readonly view: ClusterView;
  /** Bytes per second that come into the cache of each member. */
  readonly inflow: ReadonlyMap<string, number>;
  readonly chosen: string | undefined;
  readonly onChoose: (id: string | undefined) => void;
}

export function Ring({ view, inflow, chosen, onChoose }: RingProps): JSX.Element {
  const arcs = arcsOf(view);
  const used = sum(view.members, ({ usedBytes }) => usedBytes);
  const capacity = sum(view.members, ({ capacityBytes }) => capacityBytes);
  const flow = [...inflow.values()].reduce((all, each) => all + each, 0);
  return (
    <svg class="ring" viewBox="-200 -200 400 400" role="img" aria-label={altText(view)}>
      {arcs.map((arc) => {
        const { member, standing, from, to, isRound } = arc;
        const fill = fullness(member);
        const middle = (from + to) / 2;
        const isFlowing = (inflow.get(member.id) ?? 0) > 0;
        return (
          <g
            key={member.id}
            class={`arc is-${standing} ${isRound ? 'is-round' : ''} ${chosen === member.id ? 'is-chosen' : ''} ${chosen !== undefined && chosen !== member.id ? 'is-behind' : ''}`}
            style={{ '--hue': hueOf(member.id, view.members) }}
            onPointerEnter={() => {
              onChoose(member.id);
            }}
            onPointerLeave={() => {
              onChoose(undefined);
            }}
          >
            <path class="track" d={arcPath(from, to, RADIUS)} />
            {fill > 0 && <path class="fill" d={arcPath(from, from + (to - from) * fill, RADIUS)} />}
            {isFlowing && <path class="flow" d={ray(middle, INNER, RADIUS - 20)} />}
            {isLeading(member, view) && <Crown at={middle} />}
          </g>
        );
      })}
      <text class="ring-figure" y="-4">
        {formatSize(used)}
      </text>
      <text class="ring-words" y="20">
        {capacity > 0 ? `cached, of ${formatSize(capacity)}` : 'cached'}
      </text>
      {flow > 0 && (
        <text class="ring-flow" y="44">
          + {formatSize(flow)}/s
        </text>
      )}
    </svg>
  );
}

/** Marks the leader outside its arc. */
function Crown({ at }: { readonly at: number }): JSX.Element {
  const [x, y] = point(at, RADIUS + 30);
  return (
    <g class="crown" transform={`translate(${x.toFixed(1)} ${y.toFixed(1)})`}>
      <title>leader</title>
      <path d="M-10 6 -12-6l6 4.500L0-9l6 7.500L12-6 10 6z" />
    </g>
  );
}

function arcsOf(view: ClusterView): readonly Arc[] {
  const owners = view.members.filter(({ share }) => share > 0);
  const total = sum(owners, ({ share }) => share);
  let from = 0;
  return owners.map((member) => {
    const to = from + (2 * Math.PI * member.share) / total;
    // Round ends reach beyond an arc. In a crowd the ends are flat.
    const end = WIDTH / 2 / RADIUS;
    const isRound = to - from > 6 * end;
    const gap = owners.length > 1 ? (isRound ? end + GAP / 2 : Math.min(GAP, to - from) / 4) : 0;
    const arc = { member, standing: standingOf(member), from: from + gap, to: to - gap };
    from = to;
    return { ...arc, isRound };
  });
}

function fullness({ usedBytes = 0, capacityBytes = 0 }: MemberView): number {
  if (capacityBytes <= 0 || usedBytes <= 0) return 0;
  // A cache that holds little is still seen to hold something.
  return Math.min(1, Math.max(0.03, usedBytes / capacityBytes));
}

/** Angles begin at the top and grow clockwise. */
function point(angle: number, radius: number): readonly [number, number] {
  return [radius * Math.sin(angle), -radius * Math.cos(angle)];
}

function arcPath(from: number, to: number, radius: number): string {
  const end = Math.min(to, from + 2 * Math.PI - 0.001);
  const isLarge = end - from > Math.PI ? 1 : 0;
  const at = (angle: number): string =>
    point(angle, radius)
      .map((value) => value.toFixed(2))
      .join(' ');
  return `M${at(from)}A${radius} ${radius} 0 ${isLarge} 1 ${at(end)}`;
}

function ray(angle: number, from: number, to: number): string {
  const [x, y] = point(angle, from);
  const [endX, endY] = point(angle, to);
  return `M${x.toFixed(1)} ${y.toFixed(1)}L${endX.toFixed(1)} ${endY.toFixed(1)}`;
}

function altText(view: ClusterView): string {
  const parts = view.members.map(
    (member) =>
      `${member.address} ${shareTextOf(view, member.id)}${isLeading(member, view) ? ', leader' : ''}`,
  );
  return `Shares of the ring: ${parts.join('; ')}`;
}

function sum(
  members: readonly MemberView[],
  of: (member: MemberView) => number | undefined,
): number {
  return members.reduce((total, member) => total + (of(member) ?? 0), 0);
}
