/** Requests and responses of the routes that tell whether readers wait. */
import { ENTRY_KINDS } from '../../../base/waits/activity.ts';
import { CAUSES } from '../../../base/waits/cause.ts';
import { choice, count, counts, described, listOf, named, number } from './json-schema.ts';
import { object, optional, path, text, type ValueOf } from './json-schema.ts';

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

const activity = named('Activity', {
  ...counts('spanMs', 'waitMs', 'waitingSeconds', 'cpuMs'),
  entries: listOf(
    object({
      kind: choice(ENTRY_KINDS),
      subject: text,
      path: text,
      directory: text,
      ...counts('busyMs', 'waitMs', 'amount'),
      durations: listOf(count),
      message: optional(text, 'of the last request that has failed'),
    }),
  ),
});

export const fuseReport = named('FuseReport', {
  name: described(text, '`host:/directory`'),
  path,
  recent: described(activity, 'of the last seconds'),
  total: described(activity, 'since the start of the daemon'),
});
export const reported = named('Reported', {});

export const waitQuestion = named('WaitQuestion', {
  fuse: optional(fuseReport, 'absent: the clients of this peer'),
  runMs: optional(count, 'judge all reads since the start, as a run of this length'),
});

export type Readers = ValueOf<typeof readers>;
export type FuseReport = ValueOf<typeof fuseReport>;
export type WaitQuestion = ValueOf<typeof waitQuestion>;
