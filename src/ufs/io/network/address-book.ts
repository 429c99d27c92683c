/**
 * Resolves the host names of under stores. Names are resolved again every 20 s, because a store's DNS
 * returns only a few of its many addresses each time. Link-local addresses are never returned.
 */
import { lookup as systemLookup, type LookupAddress } from 'node:dns';
import { BlockList, isIP, type LookupFunction } from 'node:net';
import type { Clock } from '../../../base/clock.ts';

const KEPT_MS = 20_000;

interface Entry {
  readonly addresses: Promise<readonly string[]>;
  /** Infinite while the look-up runs: all requests share it. */
  untilMs: number;
  used: number;
}

export class AddressBook {
  readonly #clock: Clock;
  readonly #lookup: LookupFunction;
  readonly #entries = new Map<string, Entry>();

  /** @param lookup a {@link publicLookup} */
  constructor(clock: Clock, lookup: LookupFunction) {
    this.#clock = clock;
    this.#lookup = lookup;
  }

  /**
   * Returns the addresses of the name in turn, one per call.
   * @throws the errors of the look-up
   */
  async lookup(name: string): Promise<string> {
    if (isIP(name) !== 0) return name;
    const known = this.#entries.get(name);
    const entry = known && this.#clock.nowMs() < known.untilMs ? known : this.#resolve(name);
    const addresses = await entry.addresses;
    return addresses[entry.used++ % addresses.length] ?? name;
  }

  #resolve(name: string): Entry {
    const addresses = new Promise<readonly string[]>((resolve, reject) => {
      this.#lookup(name, { all: true }, (error, found) => {
        if (error) reject(error);
        else resolve((found as readonly LookupAddress[]).map(({ address }) => address));
      });
    });
    const entry = { addresses, untilMs: Infinity, used: 0 };
    this.#entries.set(name, entry);
    addresses.then(
      () => (entry.untilMs = this.#clock.nowMs() + KEPT_MS),
      // A failed look-up is not kept, so the next request tries again.
      () => this.#entries.delete(name),
    );
    return entry;
  }
}

const blocked = new BlockList();
blocked.addSubnet('169.254.0.0', 16, 'ipv4');
blocked.addSubnet('fe80::', 10, 'ipv6');
blocked.addSubnet('fd00:ec2::', 32, 'ipv6');

/**
 * Whether an IP address is link-local. Clouds use such addresses for metadata services, which hand out
 * credentials; an object store never has one.
 */
export function isLinkLocal(address: string): boolean {
  return blocked.check(address, isIP(address) === 6 ? 'ipv6' : 'ipv4');
}

/**
 * A DNS look-up that leaves out link-local addresses. It fails with EREFUSEDADDRESS if a name has no
 * others.
 * @param lookup default: that of the system
 */
export function publicLookup(lookup: LookupFunction = systemLookup): LookupFunction {
  return (hostname, options, callback) => {
    lookup(hostname, { ...options, all: true }, (error, found) => {
      if (error) {
        callback(error, []);
        return;
      }
      const addresses = found as readonly LookupAddress[];
      const allowed = addresses.filter(({ address }) => !isLinkLocal(address));
      const [first] = allowed;
      if (!first) {
        callback(Object.assign(new Error('refused address'), { code: 'EREFUSEDADDRESS' }), []);
      } else if (options.all === true) {
        callback(null, allowed);
      } else {
        callback(null, first.address, first.family);
      }
    });
  };
}
