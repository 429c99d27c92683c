/**
 * What a bucket says about its versioning. The question is optional: a gateway may not implement it, and
 * the keys may not allow it. So no failure of it fails a call, and no caller waits long for it.
 */
import { within, type Clock } from '../../base/clock.ts';
import { SharedResults } from '../../base/collections/shared-results.ts';
import type { WriteResponse } from '../store-writer.ts';
import { isUnable } from '../write-outcome.ts';

export const VERSION_ID = 'x-amz-version-id';
/** The id of an object that S3 has stored without versioning. */
export const NO_VERSION_ID = 'null';

const WAIT_MS = 2000;
/** A question that has got no answer is not repeated for so long. */
const OPEN_KEPT_MS = 60_000;
const IDS_KEPT_MS = 3_600_000;

/** `used`: it is on or suspended, and never becomes `unused` again. `absent`: the store has no versioning. */
type State = 'used' | 'unused' | 'absent' | 'open';

interface Questions {
  /** GetBucketVersioning. False if versioning was never turned on. */
  hasStatus(): Promise<boolean>;
  /** The version id in the response to HeadObject. */
  idOf(path: string): Promise<string | undefined>;
}

export class Versioning {
  readonly #clock: Clock;
  readonly #questions: Questions;
  readonly #states: SharedResults<State>;
  readonly #areIdsReal: SharedResults<boolean | undefined>;

  constructor(clock: Clock, questions: Questions) {
    this.#clock = clock;
    this.#questions = questions;
    this.#states = new SharedResults(clock, 1);
    this.#areIdsReal = new SharedResults(clock, 1);
  }

  /** False if the bucket is known to have no old versions. */
  async mayHaveVersions(): Promise<boolean> {
    const state = await within(this.#clock, WAIT_MS, this.#state());
    return state !== 'unused' && state !== 'absent';
  }

  /**
   * The response to a write, without a version id that names no kept version. Cloudflare R2 sends such ids,
   * but only for writes. In doubt the id stays.
   */
  async withRealId(path: string, response: WriteResponse): Promise<WriteResponse> {
    const id = new Map(response.fields).get(VERSION_ID) ?? NO_VERSION_ID;
    if (id === NO_VERSION_ID) return response;
    const keptMs = this.#areIdsReal.peek('') === undefined ? OPEN_KEPT_MS : IDS_KEPT_MS;
    const asked = this.#areIdsReal.get('', keptMs, () => this.#hasRealId(path));
    if ((await within(this.#clock, WAIT_MS, asked)) !== false) return response;
    return { ...response, fields: response.fields.filter(([name]) => name !== VERSION_ID) };
  }

  async #hasRealId(path: string): Promise<boolean | undefined> {
    const state = await this.#state();
    if (state === 'used' || state === 'absent') return state === 'used';
    return this.#questions.idOf(path).then(Boolean, () => undefined);
  }

  #state(): Promise<State> {
    const keptMs = { used: Infinity, absent: Infinity, open: OPEN_KEPT_MS, unused: 0 };
    return this.#states.get('', keptMs[this.#states.peek('') ?? 'unused'], () =>
      this.#questions.hasStatus().then(
        (hasStatus) => (hasStatus ? 'used' : 'unused'),
        (thrown: unknown) => (isUnable(thrown) ? 'absent' : 'open'),
      ),
    );
  }
}
