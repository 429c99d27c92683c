/** What limits a load, in the words of the command line and the console. */
import type { Bottleneck } from '../../base/model/bottleneck.ts';
import type { JobStatus } from '../../load/job/report/job-status.ts';

const SETTINGS =
  'ufs.bandwidthBps, ufs.clusterBandwidthBps, load.concurrency or ufs.connectionMaxCount';

const TEXTS: Readonly<Record<Bottleneck, string>> = {
  store: 'the store: it lists or sends no faster, or asks for fewer requests',
  line: 'the network: more requests bring no more bytes',
  disk: 'the disk: the cache writes no faster',
  processor: 'the CPU of the peers',
  setting: `a setting: ${SETTINGS}`,
};

const WORDS: Readonly<Partial<Record<Bottleneck, string>>> = { line: 'network', processor: 'CPU' };

/** For the cell of a table. */
export function bottleneckWord(bottleneck: Bottleneck): string {
  return WORDS[bottleneck] ?? bottleneck;
}

/** Completes "limited by …". Undefined: the status does not tell. */
export function bottleneckText({
  bottleneck,
  spec,
}: Pick<JobStatus, 'bottleneck' | 'spec'>): string | undefined {
  if (bottleneck === 'setting' && spec.bandwidthBps !== undefined) {
    return `a setting: the job's --bandwidth, or else ${SETTINGS}`;
  }
  return bottleneck && TEXTS[bottleneck];
}
