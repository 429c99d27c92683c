/**
 * Judges what a program gets that lists a loaded directory and reads all that is listed, by the rules for a
 * rewritten directory in docs/reference/semantics/listings.md. Nobody may load or change it meanwhile.
 */
import { nameOf, type Verdict } from './checker.ts';
import { ABSENT, type Value } from './contents.ts';

/** A name that the directory may have. */
export interface DirectoryEntry {
  readonly key: string;
  /** What the program has read. Absent if the name was not listed. */
  readonly got: Value;
  readonly stored: Value;
  /** What the last load has seen. Undefined: it has not succeeded, or the file has changed during it. */
  readonly loaded: Value | undefined;
  /** Which load that was. */
  readonly load: number;
  /** A read gets bytes, whether or not the name is listed. */
  readonly isReadable: boolean;
}

export interface DirectoryRead {
  readonly peer: number;
  readonly entries: readonly DirectoryEntry[];
  readonly isMixed: boolean;
  /** Since a load began that has succeeded for all of it, there was no fault, no eviction and no other load. */
  readonly isUndisturbed: boolean;
  readonly isAtGuest: boolean;
}

export function judgeDirectory(read: DirectoryRead, verdict: Verdict): void {
  const { peer, entries, isMixed } = read;
  const listed = entries.filter(({ got }) => got !== ABSENT);
  const replaced = listed.filter(({ got, stored }) => stored !== ABSENT && got !== stored);
  const dropped = listed.filter(({ stored }) => stored === ABSENT);
  const added = listed.filter(({ got, loaded, stored }) => loaded === ABSENT && got === stored);
  const expectNone = (promise: string, wrong: readonly DirectoryEntry[], beside = replaced): void =>
    verdict(promise, wrong.length === 0, () => {
      const shown = [wrong[0], beside[0]].flatMap((entry) => (entry ? textOf(entry) : []));
      return `peer ${peer} lists ${shown.join(' beside ')}${isMixed ? ', as mixed' : ''}`;
    });
  if (dropped.length > 0) expectNone('no dropped file beside an added one', added, dropped);
  if (replaced.length > 0 && !isMixed) {
    expectNone('a mix is marked', added);
    const hidden = entries.filter((it) => it.got === ABSENT && it.stored === ABSENT);
    expectNone(
      'replaced files come with the dropped ones',
      hidden.filter((it) => it.isReadable && it.loaded),
    );
  }
  if (entries.some(({ loaded, load }) => loaded === undefined || load !== entries[0]!.load)) return;
  const notAsLoaded = entries.filter(({ got, loaded }) => got !== loaded);
  const notAsStored = entries.filter(({ got, stored }) => got !== stored);
  if (!isMixed && notAsStored.length > 0)
    expectNone('a directory that has existed', notAsLoaded, notAsStored);
  if (!read.isUndisturbed) return;
  const gained = entries.filter(({ loaded, stored }) => loaded === ABSENT && stored !== ABSENT);
  expectNone(
    'added files are listed',
    gained.filter(({ got }) => got === ABSENT),
  );
  if (gained.length === 0 && read.isAtGuest)
    expectNone('a ready guest lists its copy', notAsLoaded);
  if (gained.length === 0 || replaced.length === 0)
    verdict('only a mix is marked', !isMixed, () => `peer ${peer} calls a whole directory mixed`);
}

function textOf({ key, got, stored, loaded }: DirectoryEntry): string {
  const asLoaded = loaded === undefined ? 'unknown' : nameOf(loaded);
  return `${key} as ${nameOf(got)} (loaded ${asLoaded}, stored ${nameOf(stored)})`;
}
