/** The snapshot that the readers of a path get. */
import { useEffect, useState } from 'preact/hooks';
import type { SnapshotList, SnapshotStatus } from '../../src/contract/values.ts';
import { ask, query } from './api.ts';

interface Published {
  /** False until the peer has answered for this very path. */
  readonly isKnown: boolean;
  readonly snapshot: SnapshotStatus | undefined;
}

/** A path that is refused has none: its plan and its load show the reason. */
export function usePublished(path: string | undefined): Published {
  const [answer, setAnswer] = useState<{ path?: string; snapshot?: SnapshotStatus | undefined }>(
    {},
  );
  useEffect(() => {
    if (path === undefined) return undefined;
    const gone = new AbortController();
    const { signal } = gone;
    void ask<SnapshotList>(`v1/snapshots${query({ path, id: 'current' })}`, { signal })
      .catch(() => undefined)
      .then((list) => {
        if (!signal.aborted) setAnswer({ path, snapshot: list?.snapshots[0] });
      });
    return () => gone.abort();
  }, [path]);
  const isKnown = answer.path === path;
  return {
    isKnown: isKnown || path === undefined,
    snapshot: isKnown ? answer.snapshot : undefined,
  };
}
