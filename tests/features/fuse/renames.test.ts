/** The rename of a directory on a store that can only copy and delete. */
import { Folder } from '../../fuse/folder.ts';
import { expectDirectoryRename } from '../../fuse/renames.ts';
import { peer, withFuse } from './cluster.ts';

withFuse('S3: a directory is renamed with its open files, and removed', async (t) => {
  await expectDirectoryRename(t, () => Folder.mount(peer(), 's3://demo/renames', ['--write']));
});
