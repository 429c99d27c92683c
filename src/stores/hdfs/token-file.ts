/**
 * Takes the delegation token out of a file: its URL-safe text, or Hadoop's token file, as `hdfs fetchdt`
 * and YARN write it. That begins with `HDTS` and a version: 0 for Writables, 1 for Protocol Buffers.
 *
 * Of several tokens, the one counts whose `service` names the store or one of its name nodes.
 */
import { RingloadError } from '../../base/errors.ts';

const MAGIC = 'HDTS';
const KINDS = /^(?:HDFS_DELEGATION_TOKEN|S?WEBHDFS delegation)$/;

/** Identifier, password, kind and service. */
type Token = readonly Buffer[];

/**
 * The text for the parameter `delegation`.
 * @param hosts names of the cluster, which choose among the tokens of several clusters
 * @throws ufs_credentials with the rest of a sentence about the file
 */
export function tokenIn(file: Buffer, hosts: readonly string[]): string {
  if (file.toString('latin1', 0, MAGIC.length) !== MAGIC) {
    const text = file.toString().trim();
    if (/^[\w=-]*$/.test(text)) return text;
    throw refused("is neither the URL-safe text of a token nor Hadoop's token file");
  }
  const reader = new Reader(file.subarray(MAGIC.length + 1));
  const all = file[MAGIC.length] === 0 ? writables(reader) : messages(reader);
  const tokens = all.filter(([, , kind]) => KINDS.test(String(kind)));
  // A service is `host:port`, or `ha-hdfs:name`.
  const isOwn = ([, , , service]: Token): boolean =>
    String(service)
      .split(':')
      .some((part) => hosts.includes(part));
  const [token] = tokens.length > 1 ? tokens.filter(isOwn) : tokens;
  if (!token) throw refused(`has no delegation token of HDFS for ${hosts.join(', ')}`);
  return Buffer.concat(token.flatMap((field) => [lengthOf(field), field])).toString('base64url');
}

function writables(reader: Reader): Token[] {
  const tokens: Token[] = [];
  const field = (): Buffer => reader.take(reader.vint());
  for (let left = reader.vint(); left > 0; left--) {
    // The alias.
    field();
    tokens.push([field(), field(), field(), field()]);
  }
  return tokens;
}

/** Field 1 of the file is a pair, whose field 2 is a token. */
function messages(reader: Reader): Token[] {
  return fieldsOf(reader.take(reader.varint()), 1)
    .flatMap((pair) => fieldsOf(pair, 2))
    .map((token) => [1, 2, 3, 4].map((number) => fieldsOf(token, number)[0] ?? Buffer.alloc(0)));
}

/** All fields of these messages have a length. */
function fieldsOf(message: Buffer, number: number): Buffer[] {
  const fields: Buffer[] = [];
  for (const reader = new Reader(message); reader.rest.length > 0;) {
    const tag = reader.varint();
    const field = reader.take(reader.varint());
    if (tag >> 3 === number) fields.push(field);
  }
  return fields;
}

/** As {@link Reader.vint} reads it. */
function lengthOf({ length }: Buffer): Buffer {
  if (length < 0x80) return Buffer.of(length);
  return length < 0x100 ? Buffer.of(0x8f, length) : Buffer.of(0x8e, length >> 8, length);
}

class Reader {
  rest: Buffer;

  constructor(bytes: Buffer) {
    this.rest = bytes;
  }

  take(length: number): Buffer {
    if (!(length >= 0 && length <= this.rest.length)) throw refused('is cut off or damaged');
    const taken = this.rest.subarray(0, length);
    this.rest = this.rest.subarray(length);
    return taken;
  }

  /** Hadoop's: a byte below 0x80 is the value; 0x8f, 0x8e and so on say that 1, 2 or more bytes follow. */
  vint(): number {
    const first = this.take(1).readUInt8();
    return first < 0x80
      ? first
      : this.take(0x90 - first).reduce((sum, byte) => sum * 256 + byte, 0);
  }

  /** That of Protocol Buffers: seven bits in each byte, the lowest first. */
  varint(): number {
    const byte = this.take(1).readUInt8();
    return byte < 0x80 ? byte : byte - 0x80 + 0x80 * this.varint();
  }
}

function refused(finding: string): RingloadError {
  return new RingloadError('ufs_credentials', finding);
}
