/** What the operations of a mount with `--write` work with. */
import type { RingloadClient } from '../../client/client.ts';
import type { Channel } from '../kernel/channel.ts';
import type { ReadingParts } from '../operations.ts';
import type { DraftParts } from './draft.ts';
import type { Uploads } from './uploads/uploads.ts';

export interface WritingParts extends ReadingParts, DraftParts {
  readonly channel: Pick<Channel, 'dropPages'>;
  readonly uploads: Uploads;
  readonly client: Pick<RingloadClient, 'checkWrite' | 'children' | 'renames' | 'stat' | 'submit'>;
}
