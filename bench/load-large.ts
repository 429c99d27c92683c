/** A new peer loads large objects from nginx: with the conditions of the benchmark, and without each of them. */
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { MIB } from '../src/base/units.ts';
import { tempFolder } from '../tests/support/temp-folder.ts';
import { conditions } from './support/conditions.ts';
import { numberOf } from './support/flags.ts';
import { startOrigin } from './support/origin.ts';
import { runPairs } from './support/pairs.ts';
import { peerContender, type PeerContenderOptions } from './support/peer-contender.ts';
import { printReport } from './support/report.ts';
import { diskContender } from './support/tools.ts';

export const question = "What do TLS and S3's checksum cost a load of large objects?";

export async function run(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      pairs: { type: 'string', default: '3' },
      count: { type: 'string', default: '4' },
      'size-mib': { type: 'string', default: '256' },
      'segment-mib': { type: 'string', default: '8' },
      json: { type: 'boolean', default: false },
      profile: { type: 'string' },
      against: { type: 'string' },
    },
  });
  const count = numberOf('count', values.count);
  const sizeBytes = numberOf('size-mib', values['size-mib']) * MIB;
  const segmentSizeBytes = numberOf('segment-mib', values['segment-mib']) * MIB;
  const { certificates, hasChecksum } = conditions();
  const { against, profile: profileFolder } = values;
  await using folder = await tempFolder('bench');
  await using origin = await startOrigin({ count, sizeBytes });
  await using plain = certificates && (await startOrigin({ count, sizeBytes, isPlain: true }));
  const peer = (more: Partial<PeerContenderOptions>) =>
    peerContender({ origin, folder: folder.path, segmentSizeBytes, ...more });
  const variants: Partial<PeerContenderOptions>[] = [];
  if (against !== undefined)
    variants.push({ name: against, program: join(resolve(against), 'cli/main.js') });
  if (hasChecksum) variants.push({ name: 'without the comparison', ignoresChecksum: true });
  if (plain) variants.push({ name: 'from a store without TLS', origin: plain });
  if (plain && hasChecksum)
    variants.push({ name: 'without both', origin: plain, ignoresChecksum: true });
  const disk = diskContender(count * sizeBytes, folder.path);
  const [yardstick = disk, ...others] = variants.map(peer);
  const comparison = await runPairs({
    subject: peer({ profileFolder }),
    yardstick,
    others,
    ...(yardstick !== disk && { limit: disk }),
    pairs: numberOf('pairs', values.pairs),
  });
  const notes = [
    `${count} objects of ${sizeBytes} bytes from ${origin.server}, segments of ${segmentSizeBytes} bytes, into ${folder.path}`,
    `timed until the data is synced; ratio and cpu_ratio are to "${yardstick.name}", limit to ${disk.name}`,
    'CPU: whole process, all threads; the store has processes of its own on the same cores',
  ];
  printReport('load-large', comparison, notes, { json: values.json });
}
