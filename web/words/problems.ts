/** What an error means for the one who reads it, and what helps, by the code of the answer. */
import type { ErrorCode } from '../../src/base/errors.ts';

interface Meaning {
  readonly title: string;
  readonly help?: string;
}

const AGAIN = 'Try again in a moment.';

const MEANINGS: Readonly<Partial<Record<ErrorCode | 'unreachable', Meaning>>> = {
  cache_full: {
    title: 'The caches have no room for it',
    help: 'Free or unpin other paths, or add a peer or a disk.',
  },
  conflict: { title: 'Something else is in the way' },
  deadline_exceeded: { title: 'The cluster took too long', help: AGAIN },
  forbidden: {
    title: 'Your token does not allow this',
    help: 'Ask an operator for another role or path.',
  },
  invalid_argument: { title: 'The request is not right' },
  limit_exceeded: {
    title: 'This exceeds a limit of your team',
    help: 'The page Usage shows what counts toward it. Unpin or remove something, or ask an operator.',
  },
  no_leader: { title: 'There is no leader at the moment', help: AGAIN },
  not_found: { title: 'There is nothing with this name' },
  overloaded: { title: 'This peer has much to do', help: AGAIN },
  partially_failed: {
    title: 'Some files could not be loaded',
    help: 'Their causes are below. When they are fixed, load the failed files again.',
  },
  path_not_mounted: { title: 'The path lies outside the stores' },
  snapshot_lost: {
    title: 'This snapshot was removed, or has lost files',
    help: 'Roll back to another snapshot, or load the path as a snapshot again.',
  },
  ufs_credentials: {
    title: 'The store does not accept the keys of the peers',
    help: 'Look at the credentials of the store.',
  },
  ufs_forbidden: {
    title: 'The store refuses access',
    help: 'The keys for the store have to be allowed to list and to read.',
  },
  ufs_not_found: { title: 'The store has nothing there', help: 'Look at the spelling.' },
  ufs_throttled: { title: 'The store asks to slow down', help: AGAIN },
  ufs_unavailable: {
    title: 'The store does not answer',
    help: 'Look at the endpoint of the store, and at the network.',
  },
  unreachable: { title: 'This peer does not answer', help: 'The page goes on by itself.' },
};

export function meaningOf(code: string): Meaning {
  return MEANINGS[code as ErrorCode] ?? { title: 'This did not work' };
}
