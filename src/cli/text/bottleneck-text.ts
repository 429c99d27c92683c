/** What limits a load, in the words of the command line and the console. */
import type { Bottleneck } from '../../base/model/reports/bottleneck.ts';
import type { JobStatus } from '../../load/job/report/job-status.ts';

const TEXTS: Readonly<Record<Bottleneck, string>> = {
  store: 'the store: it lists or sends no faster, or asks for fewer requests',
  line: 'the network: more requests bring no more bytes',
  disk: 'the disk: the cache writes no faster',
  processor: 'the CPU of the peers',
  setting: 'a limit of bandwidth or of requests, which the peers do not name',
};

const WORDS: Readonly<Partial<Record<Bottleneck, string>>> = { line: 'network', processor: 'CPU' };

/** For the cell of a table. */
export function bottleneckWord(bottleneck: Bottleneck): string {
  return WORDS[bottleneck] ?? bottleneck;
}

/** Completes "limited by …". Undefined: the status does not tell. */
export function bottleneckText({
  bottleneck,
  limitingSettings = [],
}: Pick<JobStatus, 'bottleneck' | 'limitingSettings'>): string | undefined {
  const names = limitingSettings.map(
    (it) => `${it.startsWith('--') ? "the job's" : 'the setting'} ${it}`,
  );
  if (names.length > 0) return names.join(' and ');
  return bottleneck && TEXTS[bottleneck];
}
