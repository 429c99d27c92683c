/** Puts files into the page cache or takes them out, so that contenders read from the same place. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

export type Medium = 'memory' | 'disk';

/** Node has no `posix_fadvise`. */
const SCRIPT = `
import os, sys
folder, medium = sys.argv[1:]
os.sync()
for parent, _, names in os.walk(folder):
    for name in names:
        with open(os.path.join(parent, name), "rb", 0) as file:
            if medium == "disk":
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            while medium == "memory" and file.read(1 << 20):
                pass
`;

/** The next read of each file below the folder comes from that medium. Needs Python. */
export async function readNextFrom(medium: Medium, folder: string): Promise<void> {
  await promisify(execFile)('python3', ['-c', SCRIPT, folder, medium]);
}
