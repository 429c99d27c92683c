/** Tells the cluster of the appends that this mount has stored, so that readers can follow them (`followers.ts`). */
import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { errorFields } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import {
  type Append,
  APPEND_TELL_MS,
  EARLIER_MAX_COUNT,
  isSameVersion,
  type SizedVersion,
} from '../../base/net/append.ts';
import type { RingloadClient } from '../../client/client.ts';

export interface AppendNotesOptions {
  readonly client: Pick<RingloadClient, 'tellAppend'>;
  readonly logger: Logger;
}

export interface Uploaded {
  readonly etag: string;
  readonly sizeBytes: number;
}

const REMEMBERED_MAX_COUNT = 4096;

export class AppendNotes {
  readonly #options: AppendNotesOptions;
  /** By path. */
  readonly #last = new BoundedMap<string, Append>(REMEMBERED_MAX_COUNT);

  constructor(options: AppendNotesOptions) {
    this.#options = options;
  }

  /**
   * The writer waits for this. A note that came after its next call could be taken for one about the next file of
   * that name, if that begins with the same bytes. Never rejects.
   */
  async tell(path: string, before: Uploaded, after: Uploaded): Promise<void> {
    if (after.sizeBytes <= before.sizeBytes) return;
    const { client, logger } = this.#options;
    const [from, last] = [sized(before), this.#last.get(path)];
    const { logId = randomUUID(), earlier = [] } = last && isSameVersion(last, from) ? last : {};
    const all = [...earlier, from].slice(-EARLIER_MAX_COUNT);
    const append = { path, logId, ...sized(after), earlier: all };
    this.#last.set(path, append);
    const telling = client.tellAppend(append).catch((thrown: unknown) => {
      logger.warn('readers at other mounts may miss an append', { path, ...errorFields(thrown) });
    });
    await Promise.race([telling, delay(APPEND_TELL_MS, undefined, { ref: false })]);
  }
}

function sized({ etag, sizeBytes }: Uploaded): SizedVersion {
  return { version: etag.replace(/^"(.*)"$/, '$1'), sizeBytes };
}
