/**
 * The results of the last requests that had an `Idempotency-Key`, for each principal.
 *
 * A full table forgets the oldest request of the kind that takes the most room. So thousands of renewed
 * holds or small loads push out no rollback, and a principal pushes out nothing of a more modest one.
 */
import { RingloadError } from '../../../base/errors.ts';
import { KIB, MIB } from '../../../base/units.ts';

/** Names a request in all its attempts. */
export interface RequestKey {
  /** The principal. */
  readonly by: string;
  /** A hash of the key. */
  readonly id: string;
  /** A hash of the method, the URL and the body. */
  readonly digest: string;
  /** What the peer has prepared for the client, if the result of the command is not enough. */
  readonly response?: unknown;
}

export interface RequestRecord extends Omit<RequestKey, 'by'> {
  /** The kind of the command. */
  readonly kind: string;
  /** The result of the command. */
  readonly value: unknown;
  /** The length of the other members as JSON. */
  readonly size: number;
}

export interface RequestTable {
  readonly by: string;
  /** The sum of the records' sizes. */
  readonly size: number;
  /** Oldest first. */
  readonly records: readonly RequestRecord[];
}

export const REQUESTS_MAX_SIZE = { own: 256 * KIB, all: 8 * MIB } as const;

export function findRequest(
  tables: readonly RequestTable[],
  { by, id }: RequestKey,
): RequestRecord | undefined {
  return tables.find((table) => table.by === by)?.records.find((record) => record.id === id);
}

export function keyReused({ kind }: RequestRecord): RingloadError {
  const message = `the Idempotency-Key belongs to an earlier request (${kind}) with another method, URL or body: use a new key for each change`;
  return new RingloadError('key_reused', message);
}

/** The new request is remembered, however large it is. */
export function withRequest(
  tables: readonly RequestTable[],
  { by, ...request }: RequestKey & Pick<RequestRecord, 'kind' | 'value'>,
): RequestTable[] {
  const record = { ...request, size: JSON.stringify(request).length };
  let own = tables.find((table) => table.by === by) ?? { by, size: 0, records: [] };
  while (own.size > REQUESTS_MAX_SIZE.own) own = shortened(own);
  let all = [...tables.filter((table) => table.by !== by), own];
  while (all.reduce((sum, { size }) => sum + size, 0) > REQUESTS_MAX_SIZE.all) {
    const largest = all.reduce((most, table) => (table.size > most.size ? table : most));
    all = all.map((table) => (table === largest ? shortened(table) : table));
  }
  return all.flatMap((table) => {
    if (table.by !== by) return table.size > 0 ? table : [];
    return { by, size: table.size + record.size, records: [...table.records, record] };
  });
}

function shortened({ by, size, records }: RequestTable): RequestTable {
  const sizes = new Map<string, number>();
  for (const each of records) sizes.set(each.kind, (sizes.get(each.kind) ?? 0) + each.size);
  const most = Math.max(...sizes.values());
  const at = records.findIndex(({ kind }) => sizes.get(kind) === most);
  return { by, size: size - (records[at]?.size ?? size), records: records.toSpliced(at, 1) };
}
