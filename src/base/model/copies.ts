/**
 * Which copies a file has, and on which peers.
 *
 * Every file has `replicaCount` copies on the first owners of the ring, where all peers look for it. With
 * `on` it also has a copy of the record and of every segment on each *selected* peer: a member of the ring
 * that matches a selector. A selector is `*`, or labels joined by commas, all of which the peer must have.
 *
 * The value travels in jobs and records and names no peer, so it also covers peers that join later. A
 * change of labels changes the epoch, as a change of the ring does.
 */
import { invalidArgument } from '../errors.ts';
import type { PeerId } from '../ids.ts';
import type { FileSegment, Owners } from './placement.ts';

export interface Copies {
  /** Copies on the first owners of the ring. At least 1. */
  readonly replicaCount: number;
  /** Selectors, as {@link parseSelectors} returns them. Absent: no further copies. */
  readonly on?: readonly string[];
}

/** The selector of `--replicas all`. */
export const EVERY_PEER = '*';

/** Labels of one peer or one selector, and selectors of one load. */
export const LABEL_MAX_COUNT = 16;
export const LABEL_PATTERN = /^[A-Za-z0-9][\w./-]{0,126}=[\w.-]{1,63}$/;
export const LABEL_FORM = 'LABEL=VALUE, of A-Z a-z 0-9 . _ - (and / in the label)';

export function isSelector(text: string): boolean {
  const labels = text.split(',');
  const areLabels = labels.every((label) => LABEL_PATTERN.test(label));
  return text === EVERY_PEER || (areLabels && labels.length <= LABEL_MAX_COUNT);
}

/** @param name of the field or flag @throws invalid_argument */
export function parseSelectors(name: string, selectors: readonly string[]): readonly string[] {
  if (selectors.length < 1 || selectors.length > LABEL_MAX_COUNT) {
    throw invalidArgument(`${name} takes 1 to ${LABEL_MAX_COUNT} selectors`);
  }
  const bad = selectors.find((selector) => !isSelector(selector));
  if (bad === undefined) return canonicalSelectors(selectors);
  const rule = `must be ${LABEL_FORM}, or up to ${LABEL_MAX_COUNT} of these joined by commas`;
  throw invalidArgument(`${name} ${JSON.stringify(bad.slice(0, 200))} ${rule}`);
}

/** Sorted and without repetitions, so that equal selections are equal texts. */
function canonicalSelectors(selectors: readonly string[]): readonly string[] {
  if (selectors.includes(EVERY_PEER)) return [EVERY_PEER];
  return sortedSet(selectors.map((selector) => sortedSet(selector.split(',')).join(',')));
}

export function sortedSet(texts: readonly string[]): string[] {
  return [...new Set(texts)].sort();
}

/** Whether a peer with these labels matches one of the selectors. */
export function isSelected(labels: readonly string[] | undefined, on: readonly string[]): boolean {
  const has = (label: string): boolean => label === EVERY_PEER || labels?.includes(label) === true;
  return on.some((selector) => selector.split(',').every(has));
}

/**
 * All owners of a segment: those of the ring, then the other selected peers. These follow in the order
 * of their ids, from the first owner on, so each place in the list falls to all of them equally often.
 * The owners of segment 0 are the homes of the file.
 */
export function ownersOfCopies(
  placement: Pick<Owners, 'ownersOf' | 'selected'>,
  segment: FileSegment,
  { replicaCount, on }: Copies,
): readonly PeerId[] {
  const first = placement.ownersOf(segment, replicaCount);
  const selected = on && placement.selected?.(on);
  const [start] = first;
  if (!selected || start === undefined) return first;
  const owners = [...first];
  const wrapped: PeerId[] = [];
  for (const { id } of selected) if (!first.includes(id)) (id > start ? owners : wrapped).push(id);
  return owners.concat(wrapped);
}

/** The peers that keep the record of a file. */
export function homesOf(
  placement: Pick<Owners, 'ownersOf' | 'selected'>,
  path: string,
  copies: Copies,
): readonly PeerId[] {
  return ownersOfCopies(placement, { path, index: 0, segmented: true }, copies);
}

/** Only the fields of {@link Copies}. */
export function copiesOf({ replicaCount, on }: Copies): Copies {
  return on ? { replicaCount, on } : { replicaCount };
}

export function hasSeveralCopies({ replicaCount, on }: Copies): boolean {
  return replicaCount > 1 || on !== undefined;
}

/** Whether every segment of the file is meant to be on two peers or more. */
export function hasSecondCopy(
  { replicaCount, on }: Copies,
  placement: Pick<Owners, 'selected'>,
): boolean {
  return replicaCount > 1 || (on !== undefined && (placement.selected?.(on).length ?? 0) > 1);
}

export function isSameCopies(a: Copies, b: Copies): boolean {
  return a.replicaCount === b.replicaCount && a.on?.join(' ') === b.on?.join(' ');
}

/** `known` with the copies of `other` too. Returns the same object if it has them already. */
export function withCopiesOf<T extends Copies>(known: T, other: Copies): T {
  const replicaCount = Math.max(known.replicaCount, other.replicaCount);
  const on = other.on ? canonicalSelectors([...(known.on ?? []), ...other.on]) : known.on;
  const both = on ? { replicaCount, on } : { replicaCount };
  return isSameCopies(known, both) ? known : { ...known, ...both };
}

/** `every peer`, or `every peer with team=a or team=b`. */
export function selectionText(on: readonly string[]): string {
  return on.includes(EVERY_PEER) ? 'every peer' : `every peer with ${on.join(' or ')}`;
}

/** What a refusal of a selector says about guests. @param declared absent: they are not known */
export function guestLabelsText(declared: readonly string[] = []): string {
  const labels = declared.length > 0 ? declared.join(', ') : 'the labels of guests';
  return `--guest-label on the members declares ${labels}`;
}

/** The first selector that none of the peers matches, as a refusal. */
export function unmatchedText(
  on: readonly string[],
  peers: readonly { readonly labels?: readonly string[] }[],
): string | undefined {
  const unmatched = on.find((each) => !peers.some(({ labels }) => isSelected(labels, [each])));
  if (unmatched === undefined) return undefined;
  const known = sortedSet(peers.flatMap(({ labels = [] }) => labels));
  const shown = [...known.slice(0, LABEL_MAX_COUNT), ...(known[LABEL_MAX_COUNT] ? ['…'] : [])];
  const hint = known.length > 0 ? `the peers have ${shown.join(', ')}` : 'set peer.labels';
  return `on ${unmatched}: no live peer has this label; ${hint}`;
}
