/** The holding of a loaded path in the cluster state. `holdings.ts` explains it. */
import type { JobId, PeerId } from '../../../base/ids.ts';

export interface Holding {
  /** Of all loaded files at the paths, whichever load has brought them. */
  readonly count?: NameCount;
  /** Number of the newest pass or free at the paths. */
  readonly changedAt: number;
  /** Each name is in at least so many catalogues, witnesses aside. */
  readonly copyCount: number;
  /** The witnesses have had all records since the last run here. Absent: nobody knows, as for earlier releases. */
  readonly isWitnessed?: boolean;
  /** Present if only runs have ended that. The witnesses have the records of all passes before this one. */
  readonly unwitnessedFrom?: number;
  /** The members that have gone with their catalogues since the last finished repair. */
  readonly gone: readonly PeerId[];
  /** What earlier ones have left open. */
  readonly loss?: NameLoss;
  /** Where a load has listed all names since the last member went. */
  readonly renewed: readonly string[];
  readonly givenUp: readonly GivenUpFile[];
  /** Repairs of catalogues are taken into account up to this `lostUpTo`. */
  readonly repairedUpTo?: number;
}

/** A file whose readers have switched to the store's version. */
export interface GivenUpFile {
  /** A final slash stands for many files in a directory. */
  readonly path: string;
  /** Of the change that has switched them. */
  readonly number: number;
}

export interface NameCount {
  readonly fileCount: number;
  /** It has all changes up to this number. */
  readonly afterChange: number;
}

export interface NameLoss {
  /** The members whose catalogues had the names. */
  readonly of: readonly PeerId[];
  /** The count has shown so many to be lost. */
  readonly fileCount?: number;
  /** Their witnesses may lack some names, or have outdated versions. */
  readonly isUnproved?: true;
  /** Present if only the passes from this one on have left such gaps. */
  readonly unwitnessedFrom?: number;
}

/** What the leader has found for one load. */
export interface Recount {
  readonly jobId: JobId;
  /** Absent unless all names are there. */
  readonly fileCount?: number;
  readonly loss?: NameLoss;
}
