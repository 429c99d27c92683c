/** The request header with which a client goes on reading a version after its path has got another one. */
import { invalidArgument } from '../errors.ts';

export const OPENED_HEADER = 'X-Ringload-Opened';

export interface OpenedVersion {
  readonly sizeBytes: number;
  /** 0: the client does not know it. */
  readonly segmentSizeBytes: number;
  readonly version: string;
}

export function formatOpened({ sizeBytes, segmentSizeBytes, version }: OpenedVersion): string {
  return `${sizeBytes} ${segmentSizeBytes} ${Buffer.from(version).toString('base64url')}`;
}

/** @throws invalid_argument */
export function parseOpened(text: string): OpenedVersion {
  const [, size, segmentSize, version] = /^(\d{1,15}) (\d{1,10}) ([\w-]{1,4096})$/.exec(text) ?? [];
  if (version === undefined) {
    const rule =
      'must be a size, a segment size and a version in base64url, with a space between them';
    throw invalidArgument(`${OPENED_HEADER} '${text.slice(0, 100)}' ${rule}`);
  }
  return {
    sizeBytes: Number(size),
    segmentSizeBytes: Number(segmentSize),
    version: Buffer.from(version, 'base64url').toString(),
  };
}
