/**
 * A fast S3 origin in processes of its own: `count` objects of one size, anonymous. nginx serves the objects
 * from memory, and a lister beside it answers ListObjectsV2.
 */
import { existsSync, linkSync, mkdirSync, utimesSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { Child, cleanEnvironment } from '../../tests/support/child.ts';
import { waitFor } from '../../tests/support/wait-for.ts';
import { mountOf } from './bucket.ts';
import { conditions } from './conditions.ts';
import { crc64Of, sameBytes } from './contents.ts';
import { fastFolder, type Nginx, type NginxOptions, startNginx } from './nginx.ts';
import type { Listed } from './origin-process.ts';

export interface OriginOptions extends Pick<NginxOptions, 'isPlain' | 'rateMbps' | 'workerCount'> {
  readonly count: number;
  readonly sizeBytes: number;
  /** Each object has memory of its own, as in a cache. Default: all are links to one file. */
  readonly areSeparate?: boolean;
  /** Where nginx has the objects, which stay there. Default: a new folder in memory. */
  readonly folder?: string;
}

export interface Origin extends OriginOptions, AsyncDisposable {
  readonly endpoint: string;
  /** What serves it, for the report. */
  readonly server: string;
  readonly pids: readonly number[];
  /** Has the objects as files. */
  readonly directory: string;
  /** Of object `number`, 0-based. */
  keyOf(number: number): string;
  /** As `--mount` takes it. */
  readonly mount: string;
  /** Of all objects. */
  readonly path: string;
}

export const ORIGIN_BUCKET = 'bench';
const PREFIX = 'object-';
const DIGITS = 10;
/** Whole seconds: it is in the ETag, which lister and nginx have to agree upon. */
const MODIFIED_S = Date.UTC(2026, 0, 1) / 1000;

export async function startOrigin(options: OriginOptions): Promise<Origin> {
  const { count, sizeBytes } = options;
  const folder = options.folder ?? (await fastFolder());
  let lister: Child | undefined;
  let nginx: Nginx | undefined;
  const close = async (): Promise<void> => {
    await nginx?.[Symbol.asyncDispose]();
    await lister?.stop();
    if (options.folder === undefined) await rm(folder, { recursive: true, force: true });
  };
  try {
    const directory = join(folder, ORIGIN_BUCKET);
    writeMissing(directory, options);
    const checksum = conditions().hasChecksum ? crc64Of(sameBytes(0, sizeBytes)) : undefined;
    const etag = `${MODIFIED_S.toString(16)}-${sizeBytes.toString(16)}`;
    const listed: Listed = {
      bucket: ORIGIN_BUCKET,
      prefix: PREFIX,
      count,
      sizeBytes,
      etag,
      checksum,
    };
    lister = await Child.start({
      command: process.execPath,
      args: [join(import.meta.dirname, 'origin-process.js'), JSON.stringify(listed)],
      env: cleanEnvironment(),
    });
    const logs = (): string => lister?.logs() ?? '';
    const by = await waitFor(() => /^http:\S+$/m.exec(logs())?.[0], {
      what: 'the lister to listen',
      context: logs,
    });
    const paths = ['/', `/${ORIGIN_BUCKET}`, `/${ORIGIN_BUCKET}/`];
    nginx = await startNginx({
      ...options,
      serves: { root: folder, listed: { paths, by }, checksum },
    });
    const { endpoint } = nginx;
    return {
      ...{ ...options, endpoint, directory, keyOf },
      mount: mountOf(ORIGIN_BUCKET, endpoint),
      path: `s3://${ORIGIN_BUCKET}`,
      server: `nginx, from ${folder.startsWith('/dev/shm') ? 'memory' : 'the page cache'}`,
      pids: await nginx.pids(),
      [Symbol.asyncDispose]: close,
    };
  } catch (error) {
    await close();
    throw error;
  }
}

/** Files are written in order, so those of an earlier run are the first ones. Its last one may be incomplete. */
function writeMissing(directory: string, { count, sizeBytes, areSeparate }: OriginOptions): void {
  mkdirSync(directory, { recursive: true });
  const bytes = Buffer.concat([...sameBytes(0, sizeBytes)]);
  const paths = Array.from({ length: count }, (_, number) => join(directory, keyOf(number)));
  const [first = '', ...others] = paths.slice(Math.max(0, paths.findLastIndex(existsSync)));
  for (const path of [first, ...(areSeparate ? others : [])]) {
    writeFileSync(path, bytes);
    utimesSync(path, MODIFIED_S, MODIFIED_S);
  }
  if (!areSeparate) for (const path of others) linkSync(first, path);
}

function keyOf(number: number): string {
  return PREFIX + String(number).padStart(DIGITS, '0');
}
