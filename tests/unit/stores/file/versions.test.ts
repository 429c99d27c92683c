/** Versions of files where hosts agree on inodes, and where they do not. Each host is a directory. */
import { link, mkdir, rename, rm, symlink, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import type { InodeQuestion, OtherHosts } from '../../../../src/stores/dependencies.ts';
import { FileUnderStore } from '../../../../src/stores/file/file-under-store.ts';
import type { MountConfig } from '../../../../src/stores/mounts.ts';
import { tempFolder, testFolder } from '../../../support/temp-folder.ts';
import { ufsDependencies } from '../../../support/ufs-dependencies.ts';

const { signal } = new AbortController();

async function write(file: string, text: string): Promise<void> {
  await writeFile(file, text);
  await utimes(file, 1000, 1000);
}

class Host {
  readonly root: string;
  readonly store: FileUnderStore;
  other: Host | undefined;
  #respond: ((question: InodeQuestion) => Promise<string>) | undefined;

  constructor(directory: string, settings: Omit<MountConfig, 'path'> = {}) {
    this.root = `file://${directory}`;
    const hosts: OtherHosts = {
      names: () => (this.other ? [this.other.root] : []),
      ask: async (question) => {
        const { other } = this;
        if (!other) return [];
        const path = question.path.replace(this.root, other.root);
        return [await other.#respond!({ ...question, path })];
      },
      respond: (_mount, respond) => {
        this.#respond = respond;
      },
    };
    this.store = new FileUnderStore(
      { path: this.root, ...settings },
      { ...ufsDependencies(), hosts },
    );
  }

  async version(name: string): Promise<string> {
    return (await this.store.stat(`${this.root}/${name}`, signal)).version;
  }

  async read(name: string, version: string): Promise<string> {
    const range = { path: `${this.root}/${name}`, version, sizeBytes: 3, offset: 0, length: 3 };
    let text = '';
    for await (const chunk of this.store.readRange(range, signal))
      text += Buffer.from(chunk).toString();
    return text;
  }
}

/** Both hosts give the file `same` one inode, and each its own to `own`. */
async function twoHosts(top: string, settings?: Omit<MountConfig, 'path'>): Promise<[Host, Host]> {
  const [a, b] = [join(top, 'a'), join(top, 'b')];
  for (const directory of [a, b]) {
    await mkdir(directory);
    await write(join(directory, 'own'), 'own');
  }
  await write(join(a, 'same'), 'one');
  await link(join(a, 'same'), join(b, 'same'));
  const hosts: [Host, Host] = [new Host(a, settings), new Host(b, settings)];
  [hosts[0].other, hosts[1].other] = [hosts[1], hosts[0]];
  return hosts;
}

test('file versions: inodes that agreed by chance are given up at the first that does not', async (t) => {
  const folder = await testFolder(t, 'versions');
  const [a, b] = await twoHosts(folder.path, { writes: 'live' });
  t.teardown(() => Promise.all([a.store.close(), b.store.close()]));
  t.regex(await a.version('same'), /^3-\w+-\w+$/);
  t.is(await b.read('own', await a.version('own')), 'own');
  t.regex(await a.version('own'), /^3-\w+$/);
  t.is(await a.version('own'), await b.version('own'));
  const put = { path: `${a.root}/new`, sizeBytes: 3, body: Buffer.from('new'), fields: [] };
  const { fields } = await a.store.writer!.put(put, signal);
  t.deepEqual(fields, [['etag', `"${await a.version('new')}"`]]);
});

test('file versions: a file that is replaced with equal size and time has changed', async (t) => {
  await using folder = await tempFolder('versions');
  const [a, b] = await twoHosts(folder.path);
  const version = await a.version('same');
  await write(join(folder.path, 'next'), 'two');
  await rm(join(folder.path, 'b/same'));
  await link(join(folder.path, 'next'), join(folder.path, 'b/same'));
  await rename(join(folder.path, 'next'), join(folder.path, 'a/same'));
  await t.throwsAsync(b.read('same', version), { code: 'ufs_changed' });
  t.regex(await b.version('same'), /^3-\w+-\w+$/);
});

test('file versions: with inodes=use, the failure names the setting', async (t) => {
  await using folder = await tempFolder('versions');
  const [a, b] = await twoHosts(folder.path, { inodes: 'use' });
  const expected = { code: 'ufs_changed', message: /set inodes=ignore/ };
  await t.throwsAsync(b.read('own', await a.version('own')), expected);
});

test('file versions: without inodes, a link and a file of equal size and time differ', async (t) => {
  await using folder = await tempFolder('versions');
  const host = new Host(folder.path, { inodes: 'ignore' });
  await write(join(folder.path, 'secret'), 'sec');
  await write(join(folder.path, 'file'), 'own');
  const version = await host.version('file');
  t.regex(version, /^3-\w+$/);
  await rm(join(folder.path, 'file'));
  await symlink('secret', join(folder.path, 'file'));
  await t.throwsAsync(host.read('file', version), { code: 'ufs_changed' });
  t.is(await host.read('file', await host.version('file')), 'sec');
});
