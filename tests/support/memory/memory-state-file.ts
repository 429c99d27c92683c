import type { SavedState, StateFile } from '../../../src/guests/saved-state.ts';

export function memoryStateFile(): StateFile {
  let stored: SavedState | undefined;
  return {
    read: async () => stored && JSON.parse(JSON.stringify(stored)),
    write: async (saved) => void (stored = saved),
  };
}
