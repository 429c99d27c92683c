/** After a pass: takes what it has outdated out of the caches, and marks the members that have missed that. */
import { RingloadError } from '../../../../base/errors.ts';
import { leaseOf } from '../../protocol.ts';
import { DeletedFiles } from '../deleted-files.ts';
import { unprovedError } from '../../snapshots/settled-listing.ts';
import { listFailed, type EffectContext } from './effect-context.ts';
import { directoriesOf } from '../../listing/roots.ts';

export async function removeDeleted(context: EffectContext): Promise<void> {
  const { caches, start, stores, isPublished, logger } = context.options;
  try {
    const roots = await context.lister.roots();
    const deleted = new DeletedFiles({
      spec: start.spec,
      roots,
      number: context.numbers.current,
      isWhole: context.run.counters.failedFiles === 0,
      stores,
      caches,
      holder: leaseOf(context.run.passRef),
      onRemoved: (count) => {
        context.dispatch({ kind: 'removed', count });
      },
      onUnproved: async (path) => {
        // With failed files no snapshot is made anyway.
        const publishes = start.spec.snapshot && context.run.counters.failedFiles === 0;
        if (publishes && (await isPublished(path))) throw unprovedError(start.spec, path);
      },
      onEmptied: (path) => {
        const message = `the store lacks the loaded file ${path}, and shows no other file either, so the caches keep it: see whether the store has the right endpoint; if its files are gone for good, run 'ringload cache free' on the path`;
        throw new RingloadError('ufs_not_found', message, { details: { final: true } });
      },
      attempts: context.attempts,
      signals: context.signals,
      logger,
    });
    const kept = await deleted.run((after, limit) => context.lister.next(after, limit));
    const paths = directoriesOf(roots, stores);
    const hasFetched = start.spec.reload && !start.spec.metadataOnly;
    const unchecked = hasFetched ? await caches.dropOutdated({ job: start.ref.jobId, paths }) : [];
    const missed = [...new Set([...kept.unreached, ...unchecked])];
    if (missed.length > 0) await context.options.markMissed(paths, missed).catch(context.giveUp);
    context.dispatch({ kind: 'removal-ended', kept: start.spec.keepDeleted ? undefined : kept });
  } catch (thrown) {
    listFailed(context, thrown);
  }
}

/** Guests miss every pass. Resolves when those with leases know that this one has ended. */
export async function markForGuests({ options, lister, giveUp }: EffectContext): Promise<void> {
  try {
    await options.markMissed(directoriesOf(await lister.roots(), options.stores), []);
  } catch (thrown) {
    giveUp(thrown);
    throw thrown;
  }
}
