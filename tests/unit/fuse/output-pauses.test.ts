import test from 'ava';
import { KIB, MIB } from '../../../src/base/units.ts';
import { silentLogger } from '../../../src/base/logger.ts';
import { OutputPauses, usualPauseMs } from '../../../src/fuse/writing/uploads/output-pauses.ts';
import { versioningIn } from '../../../src/stores/table.ts';

const S3 = 's3://b/log';

/** The seconds until a log that gains so many bytes a second is due. */
function pauseOf(pauses: OutputPauses, sizeBytes: number, rate: number): number {
  let waitedMs = 0;
  for (let ms = usualPauseMs(sizeBytes); ms > 0;) {
    waitedMs += ms;
    ms = pauses.nextMs({ sizeBytes, gainedBytes: (rate * waitedMs) / 1000 }, waitedMs);
  }
  return Math.round(waitedMs / 1000);
}

function after(path: string, versionId: string | undefined, maxMs?: number): OutputPauses {
  const pauses = new OutputPauses(silentLogger, maxMs);
  pauses.uploaded(path, versioningIn(path, versionId ? [['x-amz-version-id', versionId]] : []));
  return pauses;
}

test('the pause grows as a log outgrows its gain, up to the limit', (t) => {
  const pauses = after(S3, 'id');
  const slow = [KIB, 100 * KIB, MIB, 3 * MIB, 100 * MIB].map((size) => pauseOf(pauses, size, 20));
  t.deepEqual(slow, [5, 25, 256, 600, 600]);
  const faster = [KIB, 10 * KIB, MIB].map((rate) => pauseOf(pauses, 3 * MIB, rate));
  t.deepEqual(faster, [312, 32, 8]);
  const limited = [1, 30_000, 3_600_000].map((ms) => pauseOf(after(S3, 'id', ms), 20 * MIB, 20));
  t.deepEqual(limited, [25, 30, 3600]);
});

test('only a store that may keep old versions gets longer pauses', (t) => {
  const ofOldPeer = new OutputPauses(silentLogger);
  ofOldPeer.uploaded(S3, { etag: '"1"' });
  const keeping = [after('gs://b/log', undefined), after('az://a/c/log', undefined), ofOldPeer];
  for (const pauses of keeping) t.is(pauseOf(pauses, 3 * MIB, 20), 600);
  for (const pauses of [after(S3, undefined), after(S3, 'null'), after('file:///log', undefined)])
    t.is(pauseOf(pauses, 3 * MIB, 20), 8);
});
