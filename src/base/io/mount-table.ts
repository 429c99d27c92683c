/** The file systems that this process sees. Linux answers from memory, also if one of them hangs. */
import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';

export interface MountEntry {
  readonly mountpoint: string;
  readonly type: string;
  /** What is mounted. */
  readonly path: string;
  readonly device: string;
  readonly root: string;
  readonly readOnly: boolean;
}

/** Empty on other systems. @throws Node's errors */
export function listMounts(): MountEntry[] {
  if (process.platform !== 'linux') return [];
  return readFileSync('/proc/self/mountinfo', 'utf8')
    .trimEnd()
    .split('\n')
    .map((line) => {
      const [head = '', tail = ''] = line.split(' - ');
      const [, , device = '', root, mountpoint, options = ''] = head.split(' ');
      const [type = '', path] = tail.split(' ');
      const readOnly = options.split(',').includes('ro');
      return {
        mountpoint: plain(mountpoint),
        type,
        path: plain(path),
        device,
        root: plain(root),
        readOnly,
      };
    });
}

/** The mount points that a file in the format of fstab(5) names. Empty if it cannot be read. */
export async function declaredMountPoints(file = '/etc/fstab'): Promise<string[]> {
  const text = await readFile(file, 'utf8').catch(() => '');
  return [...text.matchAll(/^[ \t]*[^#\s]\S*[ \t]+(\/\S*)/gm)].map(([, at]) => resolve(plain(at)));
}

function plain(text = ''): string {
  return text.replace(/\\([0-7]{3})/g, (_all, octal: string) =>
    String.fromCharCode(parseInt(octal, 8)),
  );
}
