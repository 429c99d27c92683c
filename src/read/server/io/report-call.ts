import type { CallName } from '../../../transfer/io/store-thread/thread-calls.ts';

/** From the main thread to a serving thread, which sends its report before the result. */
export const REPORT: CallName<undefined> = 'report';
