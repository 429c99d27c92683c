/** Responses of the routes that tell whether readers wait. */
import { CAUSES } from '../../base/waits/cause.ts';
import {
  choice,
  count,
  counts,
  described,
  listOf,
  named,
  number,
  object,
  optional,
  text,
  type ValueOf,
} from '../../base/model/json-schema.ts';

export const reader = named('Reader', {
  kind: choice(['fuse', 'guest', 'member']),
  name: described(text, '`host:/directory` of a FUSE mount, or the address of a peer'),
  figures: optional(
    object({
      waitShare: described(
        number,
        'share of the time in which at least one read, or one write, waited, 0 to 1',
      ),
      bytesPerSecond: count,
      filesPerSecond: described(number, 'reads that begin at the start of a file'),
      p50Ms: optional(number, 'how long a request waits; absent if none has ended'),
      p99Ms: optional(number),
      from: described(
        object(counts('host', 'peer', 'store')),
        'bytes a second, by their origin, as far as that is known',
      ),
    }),
    'absent if the peer does not respond',
  ),
  cause: described(text, CAUSES.join(', ')),
  sentence: described(text, 'the cause and the remedy, for people'),
  remedy: optional(text, 'the command or advice that the sentence ends with'),
});

export const readers = named('Readers', {
  sentence: described(text, 'of the reader that waits most, or that nobody waits'),
  readers: listOf(reader, 'those that wait come first'),
});

export const reported = named('Reported', {});

export type Readers = ValueOf<typeof readers>;
