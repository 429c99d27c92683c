/** Names of peers for people: short, and in an order that they expect. */

/** `gpu-1`, `gpu-2` for `gpu-1.site.example:19999`, `gpu-2.site.example:19999`. */
export function shortNames(addresses: readonly string[]): ReadonlyMap<string, string> {
  const parts = addresses.map((address) => {
    const [, host = address, port = ''] = /^(.*?)(:\d+)?$/.exec(address) ?? [];
    // The parts of an IP address belong together.
    const isName = !/^[\d.]+$|[:[]/.test(host);
    const domain = isName && host.includes('.') ? host.slice(host.indexOf('.')) : '';
    return { address, host, port, domain };
  });
  const isSame = (part: 'port' | 'domain'): boolean =>
    parts.length > 1 && new Set(parts.map((each) => each[part])).size === 1;
  const [hasPort, hasDomain] = [!isSame('port'), !isSame('domain')];
  return new Map(
    parts.map(({ address, host, port, domain }) => {
      const name = hasDomain ? host : host.slice(0, host.length - domain.length);
      return [address, `${name}${hasPort ? port : ''}`];
    }),
  );
}

interface Addressed {
  readonly address: string;
}

/** `host-2` before `host-10` */
export function byAddress(a: Addressed, b: Addressed): number {
  return a.address.localeCompare(b.address, 'en', { numeric: true });
}

/** `a`, `a and b`, `a, b and 3 more` */
export function namesOf(names: readonly string[]): string {
  if (names.length > 4) return `${names.slice(0, 3).join(', ')} and ${names.length - 3} more`;
  const last = names.at(-1) ?? '';
  return names.length < 2 ? last : `${names.slice(0, -1).join(', ')} and ${last}`;
}
