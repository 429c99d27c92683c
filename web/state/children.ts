/** What lies in a directory of the under store. */
import { useMemo } from 'preact/hooks';
import type { ChildrenPage } from '../../src/contract/values.ts';
import { ask, query } from './api.ts';
import { useCell } from './cell.ts';
import { Polled } from './polled-cell.ts';

/** Each time costs a request to the store. */
const EVERY_MS = 30_000;

/**
 * The first 1,000 children. Undefined until they are there, and without a path. The check of a directory
 * and the plan of a load say why they do not come.
 */
export function useChildren(path: string | undefined): ChildrenPage | undefined {
  const children = useMemo(() => {
    const list = async (signal: AbortSignal): Promise<ChildrenPage | undefined> =>
      path === undefined
        ? undefined
        : ask<ChildrenPage>(`v1/files/children${query({ path })}`, { signal }).catch(
            () => undefined,
          );
    return new Polled(list, { everyMs: () => EVERY_MS, isLong: true });
  }, [path]);
  return useCell(children).value;
}
