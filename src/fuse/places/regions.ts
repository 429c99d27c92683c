/**
 * The regions of a peer in which the daemon knows places, and their descriptors. A descriptor is passed when
 * a read needs it, and closed when none has for a while, so a file that was deleted soon gives its room back.
 */
import { readFileSync } from 'node:fs';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { closeAll, type PlaceLink } from './place-link.ts';
import type { SharedPlaces } from './shared-places.ts';

/** One generation of a region, as one connection to its peer has named it. */
export interface Region {
  /** Unique in this process. */
  readonly number: number;
  readonly stamp: string;
  files: RegionFiles | undefined;
  /** Its places are not valid. */
  isLost: boolean;
}

/** So many regions of a peer are remembered. */
const REGION_MAX_COUNT = 65_536;
/** Each open region takes two descriptors, and a host may have several peers. */
const DESCRIPTOR_SHARE = 1 / 16;

let lastNumber = 0;

/** Descriptors that stay open while a thread may use them, that of the connection too. */
export class RegionFiles {
  readonly fd: number;
  readonly logFd: number;
  readonly linkFd: number;
  /** The bytes of the stamp. */
  readonly stampWords: Uint32Array;
  wasUsed = true;
  readonly #link: PlaceLink;
  #holderCount = 1;

  constructor(link: PlaceLink, stamp: string, fd: number, logFd: number) {
    [this.fd, this.logFd, this.linkFd] = [fd, logFd, link.hold()];
    this.stampWords = new Uint32Array(Uint8Array.from(Buffer.from(stamp, 'hex')).buffer);
    this.#link = link;
  }

  hold(): void {
    this.#holderCount++;
  }

  release(): void {
    if (--this.#holderCount > 0) return;
    closeAll([this.fd, this.logFd]);
    this.#link.release();
  }
}

export class Regions {
  readonly #places: SharedPlaces;
  readonly #link: PlaceLink;
  readonly #byNumber = new Map<number, Region>();
  readonly #byStamp = new BoundedMap<string, Region>(REGION_MAX_COUNT, {
    onDrop: (_stamp, region) => this.lose(region),
  });
  readonly #open = new BoundedMap<number, Region>(descriptorLimit() * DESCRIPTOR_SHARE, {
    onDrop: (_number, region) => this.#close(region),
  });
  readonly #timer: NodeJS.Timeout;

  /** @param idleMs descriptors are closed after once to twice this time without a read */
  constructor(link: PlaceLink, places: SharedPlaces, idleMs: number) {
    this.#places = places;
    this.#link = link;
    this.#timer = setInterval(() => {
      for (const region of this.#open.values()) {
        if (region.files?.wasUsed === true) region.files.wasUsed = false;
        else this.#close(region);
      }
    }, idleMs).unref();
  }

  /** Undefined: it is lost. */
  numbered(number: number): Region | undefined {
    return this.#byNumber.get(number);
  }

  of(stamp: string): Region {
    let region = this.#byStamp.get(stamp);
    if (region) return region;
    region = { number: ++lastNumber, stamp, files: undefined, isLost: false };
    this.#byNumber.set(region.number, region);
    this.#byStamp.set(stamp, region);
    return region;
  }

  /** Takes over the descriptors of a response: two for each stamp. */
  adopt(stamps: readonly string[], fds: readonly number[]): void {
    // The kernel drops the descriptors for which this process has no room.
    if (fds.length !== 2 * stamps.length) {
      closeAll(fds);
      return;
    }
    stamps.forEach((stamp, index) => {
      const [fd = -1, logFd = -1] = fds.slice(2 * index);
      const region = this.of(stamp);
      if (region.files) closeAll([fd, logFd]);
      region.files ??= new RegionFiles(this.#link, stamp, fd, logFd);
      this.#places.setDescriptors(region.number, region.files);
      this.#open.set(region.number, region);
    });
  }

  lose(region: Region): void {
    if (region.isLost) return;
    region.isLost = true;
    this.#byNumber.delete(region.number);
    this.#byStamp.delete(region.stamp);
    this.#close(region);
  }

  /** The connection has ended. */
  end(): void {
    clearInterval(this.#timer);
    for (const region of this.#byNumber.values()) this.lose(region);
  }

  #close(region: Region): void {
    this.#open.delete(region.number);
    this.#places.setDescriptors(region.number, undefined);
    region.files?.release();
    region.files = undefined;
  }
}

function descriptorLimit(): number {
  const limit = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1];
  return Number(limit ?? Infinity);
}
