/**
 * The histories of reloads and of undone changes by their names, for the simulator and for real processes.
 *
 * In a history, concurrent clients load, write, read and list while peers and the store fail. `checker.ts` and
 * `load-checker.ts` say what has to hold. The histories have no hub, no filters and no FUSE mounts. In the
 * simulator they use no HTTP, and only there does a former version get its old ETag back.
 */
import { playDrawnReloads } from './drawn-reloads.ts';
import { RELOAD_STORIES } from './reload-stories.ts';
import { Reloads } from './reloads.ts';
import type { Scene } from './scene.ts';
import type { Tally } from './tally.ts';
import { playUndo, UNDO_STORIES, type UndoStory } from './undo-stories.ts';

export const DRAWN_RELOADS = 'drawn reloads';
/** The history of `rounds.ts`, whose rounds each kind of scene draws for itself. */
export const DRAWN_WRITES = 'drawn writes';

const RELOADS = { ...RELOAD_STORIES, [DRAWN_RELOADS]: playDrawnReloads };

export type Story = keyof typeof RELOADS | UndoStory;
export const STORIES = Object.keys({ ...UNDO_STORIES, ...RELOADS }) as Story[];

export function needsWrites(story: Story): story is UndoStory {
  return story in UNDO_STORIES;
}

export async function play(
  story: Story,
  scene: Scene,
  tally: Tally,
  isImmutable = false,
): Promise<void> {
  if (needsWrites(story)) return playUndo(story, scene, tally);
  const reloads = new Reloads(scene, tally);
  if (isImmutable) await reloads.turnChecksOff();
  return RELOADS[story](reloads);
}

/** The histories that `--only` names. Ends the process if there is none. */
export function matching<Further extends string = never>(
  pattern: string,
  further: readonly Further[] = [],
): (Story | typeof DRAWN_WRITES | Further)[] {
  const all = [...STORIES, DRAWN_WRITES, ...further] as const;
  const found = all.filter((name) => new RegExp(pattern).test(name));
  if (found.length > 0) return found;
  console.error(`--only '${pattern}' matches none of the histories:\n  ${all.join('\n  ')}`);
  process.exit(2);
}
