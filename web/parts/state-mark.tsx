/** The state of a load as a word with a colour. */
import type { JSX } from 'preact';
import type { JobState } from '../../src/load/job/report/job-status.ts';
import { Icon, type IconName } from './icon.tsx';

const MARKS: Readonly<Record<JobState, readonly [string, IconName, string]>> = {
  WAITING: ['waiting', 'wait', 'is-soft'],
  RUNNING: ['running', 'load', 'is-live'],
  VERIFYING: ['checking', 'check', 'is-live'],
  SUCCEEDED: ['done', 'good', 'is-good'],
  FAILED: ['failed', 'bad', 'is-bad'],
  STOPPED: ['stopped', 'stop', 'is-soft'],
};

export function wordOf(state: JobState): string {
  return MARKS[state][0];
}

export function StateMark({ state }: { readonly state: JobState }): JSX.Element {
  const [word, icon, kind] = MARKS[state];
  return (
    <span class={`mark ${kind}`}>
      <Icon name={icon} />
      {word}
    </span>
  );
}
