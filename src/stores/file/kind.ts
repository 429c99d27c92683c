/** A file system that every peer has mounted at the same path. */
import { WRITES, type MountOf, type StoreKind } from '../kind.ts';

const settings = {
  writes: WRITES,
  inodes: {
    description:
      'whether the version of a file contains its inode number: auto (the default: unless peers see different numbers for one file), use, or ignore',
    values: ['auto', 'use', 'ignore'],
  },
} as const;

export type FileMount = MountOf<typeof settings>;

export const FILE: StoreKind<typeof settings> = {
  title: 'a directory',
  schemes: ['file'],
  form: 'file:///directory',
  mayRefuseListing: true,
  pathFault({ authority, key }) {
    if (authority !== '') return 'names a host: write file:///directory';
    if (key === '') return 'names the top directory of the file system';
    for (const segment of key.split('/')) {
      if (segment === '..' || segment === '.') return `has the segment '${segment}'`;
      if (segment === '') return 'has an empty segment';
    }
    return undefined;
  },
  settings,
  ignores: [
    'endpoint',
    'region',
    'forcePathStyle',
    'credentials',
    'responseChecksums',
    'requestPayer',
  ],
  isDirectory: true,
  keepsBucketNames: true,
  advice: {
    ufs_forbidden: 'let the user of the peer read the directory, and what its links lead to',
  },
};
