/** The snapshot that the readers of a path get. */
import type { SnapshotList, SnapshotStatus } from '../../src/contract/values.ts';
import { query } from './api.ts';
import { useAnswer } from './use-answer.ts';

interface Published {
  /** False until the peer has answered for this very path. */
  readonly isKnown: boolean;
  readonly snapshot: SnapshotStatus | undefined;
}

/** A path that is refused has none: its plan and its load show the reason. */
export function usePublished(path: string | undefined): Published {
  const { value, error } = useAnswer<SnapshotList>(
    path && `v1/snapshots${query({ path, id: 'current' })}`,
  );
  return {
    isKnown: path === undefined || value !== undefined || error?.isFinal === true,
    snapshot: value?.snapshots[0],
  };
}
