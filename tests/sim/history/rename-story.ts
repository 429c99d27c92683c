/** A directory is renamed while clients at all peers list it and read it. */
import { toRingloadError } from '../../../src/base/errors.ts';
import type { Tally } from '../../support/history/tally.ts';
import { MOUNT } from '../cluster/sim-ufs.ts';
import type { SimScene } from './sim-scene.ts';
import { sleep } from '../../../src/base/clock.ts';
import { overriding } from '../../../src/stores/wrap-stores.ts';

const FILE_COUNT = 10;
const [SOURCE, TARGET] = [`${MOUNT}/out/staging`, `${MOUNT}/out/final`];
const NAMES = Array.from({ length: FILE_COUNT }, (_, at) => `f${String(at).padStart(2, '0')}`);
const PAUSE_MS = 5;

/** The copy of the last file takes a second. To be called before the peers have opened their stores. */
export function slowLastCopy({ world: { ufs } }: SimScene): void {
  const storeFor = ufs.storeFor.bind(ufs);
  ufs.storeFor = (...asked) => {
    const [[, life], store] = [asked, storeFor(...asked)];
    if (!store.writer) return store;
    const writer = overriding(store.writer, (inner) => ({
      copy: async (request, signal) => {
        if (request.path.endsWith(NAMES.at(-1)!)) await sleep(life.clock, 1000, signal);
        return inner.copy(request, signal);
      },
    }));
    return { ...store, writer };
  };
}

export async function renameDirectory(scene: SimScene, tally: Tally): Promise<void> {
  const { ufs } = scene.world;
  await scene.addGuests(0);
  for (const name of NAMES) ufs.put(`${SOURCE}/${name}`, Buffer.from(name));
  const isMoved = (name: string): boolean => ufs.current(`${TARGET}/${name}`) !== undefined;
  const movedCount = (): number => NAMES.filter(isMoved).length;
  const run = { isOver: false };
  const meanwhile = async (look: () => Promise<void>): Promise<void> => {
    while (!run.isOver) {
      // A client that has waited for long is told to try again.
      await look().catch((thrown: unknown) => {
        if (!['overloaded', 'ufs_not_found'].includes(toRingloadError(thrown).code)) throw thrown;
      });
      await scene.sleep(PAUSE_MS);
    }
  };
  const clients = scene.peers.flatMap(({ address }, peer) => [
    meanwhile(async () => {
      const { size } = (await scene.list(peer, 'out/final')).files;
      const isWhole = size === 0 || size === FILE_COUNT;
      tally.verdict('no half rename', isWhole, () => `${address} lists ${size} files`);
    }),
    meanwhile(async () => {
      const name = NAMES.find(isMoved);
      if (name === undefined) return;
      const { bytes } = await scene.read(peer, `out/final/${name}`);
      const count = movedCount();
      const isWhole = !bytes || count === FILE_COUNT;
      tally.verdict('no half rename', isWhole, () => `${address} reads one of ${count} files`);
    }),
  ]);
  const { renamer } = scene.peers[tally.random.next() < 0.5 ? 0 : 1]!.services!.renames;
  const rename = async (): Promise<void> => {
    while (!(await renamer.rename({ id: 'publish', source: SOURCE, target: TARGET })).isDone);
  };
  await Promise.all([rename().finally(() => (run.isOver = true)), ...clients]);
  tally.verdict('renamed', movedCount() === FILE_COUNT, () => `${movedCount()} files have moved`);
}
