/** What lies in directories of the under store, remembered while the page is open. */
import { useEffect, useState } from 'preact/hooks';
import type { ChildrenPage } from '../../src/contract/values.ts';
import { ask, query, Refusal } from './api.ts';

const known = new Map<string, Promise<ChildrenPage>>();
const KNOWN_MAX_COUNT = 200;

function childrenOf(path: string): Promise<ChildrenPage> {
  const asked = known.get(path) ?? ask<ChildrenPage>(`v1/files/children${query({ path })}`);
  if (known.size >= KNOWN_MAX_COUNT) known.clear();
  known.set(path, asked);
  // Asked again next time.
  asked.catch(() => known.delete(path));
  return asked;
}

/** The first 1,000 children. Undefined until they are there, and without a path. */
export function useChildren(path: string | undefined): ChildrenPage | undefined {
  const [page, setPage] = useState<ChildrenPage | undefined>(undefined);
  useEffect(() => {
    let isWanted = true;
    setPage(undefined);
    if (path !== undefined) {
      childrenOf(path).then(
        (found) => {
          if (isWanted) setPage(found);
        },
        (thrown: unknown) => {
          if (!(thrown instanceof Refusal)) throw thrown;
        },
      );
    }
    return () => {
      isWanted = false;
    };
  }, [path]);
  return page;
}
