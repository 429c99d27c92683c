/**
 * What an earlier part of a peer needs of a later one. These are the only arrows that point down the picture on
 * the architecture page. An earlier part gets them in its constructor, like any other collaborator.
 */
import type { MountSigns } from '../../admin/mounts/mount-signs.ts';
import type { JobId, PeerId } from '../../base/ids.ts';
import type { CpuSample } from '../../base/stall-watch.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { SegmentKey } from '../../cache/segment-cache.ts';
import type { GuestUsage } from '../../cluster/membership/guests/log-follower.ts';
import type { JobRecord } from '../../cluster/state/records/job-record.ts';
import type { SegmentLoaderOptions } from '../../transfer/segment-loader.ts';
import type { CheckedListing } from '../../load/job/leader/checked-listing.ts';
import type { CachedVersionsParts } from '../../read/snapshots/cached-versions.ts';

export interface LaterParts {
  readonly loader: { readonly waitsForCache: () => boolean };
  readonly order: {
    /** This member hears no leader. */
    readonly onUnled: () => void;
    /** This guest is about to leave its host. */
    readonly onLeave: () => void;
  };
  readonly readLink: { readonly probe: (endpoint: string) => Promise<void> };
  readonly repair: {
    readonly onDamaged: (key: SegmentKey) => void;
  };
  readonly reads: {
    readonly cached: () => CachedVersionsParts | undefined;
    readonly mountSigns: () => MountSigns | undefined;
  };
  readonly guest: {
    readonly usage: () => GuestUsage;
    readonly onRecord: (record: FileRecord) => Promise<void>;
  };
  readonly jobs: {
    readonly onMoreRequests: () => void;
    readonly onCpuSample: (sample: CpuSample) => void;
    readonly beforeEviction: () => Promise<void> | undefined;
    readonly awaitDeleted: (job: JobId) => Promise<void> | undefined;
    readonly mayEnd: (member: PeerId) => boolean;
  };
  /** They know segments with the same bytes: those of writes, and of other revisions of a model. */
  readonly twins: SegmentLoaderOptions['twins'];
  readonly schedules: { readonly listingOf: (job: JobRecord) => CheckedListing | undefined };
}
