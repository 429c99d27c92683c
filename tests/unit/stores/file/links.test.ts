/** Symbolic links and odd names in a mounted directory: what is listed, read, written and left out. */
import { execFile } from 'node:child_process';
import { mkdir, readFile, rename, rm, symlink, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { RingloadError } from '../../../../src/base/errors.ts';
import { SeededRandom, randomInt } from '../../../../src/base/random.ts';
import { FileUnderStore } from '../../../../src/stores/file/file-under-store.ts';
import { latin1 } from '../../../../src/stores/file/names.ts';
import { comparePaths } from '../../../../src/stores/path.ts';
import type { UfsObject } from '../../../../src/stores/under-store.ts';
import { codeOf, listAll, read } from '../../conformance/under-store.ts';
import { bytes, filesOf, growTree } from '../../../support/drawn-tree.ts';
import { tempFolder } from '../../../support/temp-folder.ts';
import { ufsDependencies } from '../../../support/ufs-dependencies.ts';
import { seedOf } from '../../../support/seed.ts';

const never = new AbortController().signal;

class Mount implements AsyncDisposable {
  readonly path: string;
  readonly root: string;
  readonly store: FileUnderStore;
  readonly #folder: AsyncDisposable;

  private constructor(folder: AsyncDisposable & { readonly path: string }) {
    this.#folder = folder;
    this.path = join(folder.path, 'mount');
    this.root = `file://${this.path}`;
    this.store = new FileUnderStore({ path: this.root, writes: 'live' }, ufsDependencies());
  }

  static async open(): Promise<Mount> {
    const mount = new Mount(await tempFolder('links'));
    await mkdir(mount.path);
    return mount;
  }

  async list(below = ''): Promise<string[]> {
    return this.#keysOf(await listAll(this.store, this.root + below, 3));
  }

  /** The keys of all pages, as the S3 endpoint asks for them. */
  async browse(prefix: string, delimiter: string, limit: number): Promise<string[]> {
    const keys: string[] = [];
    for (let after: string | undefined; ;) {
      const from = after === undefined ? {} : { after };
      const request = { prefix: `${this.root}/${prefix}`, delimiter, limit, ...from };
      const { objects, groups, done } = await this.store.browse(request, never);
      const page = [...objects.map(({ path }) => path), ...groups].sort(comparePaths);
      keys.push(...page.map((path) => path.slice(this.root.length + 1)));
      after = page.at(-1);
      if (done || after === undefined) return keys;
    }
  }

  put(key: string, text: string): Promise<unknown> {
    const body = Buffer.from(text);
    const request = { path: `${this.root}/${key}`, sizeBytes: body.length, body, fields: [] };
    return this.store.writer?.put(request, never) ?? Promise.reject(new Error('no writer'));
  }

  async textOf(key: string): Promise<string> {
    const object = await this.store.stat(`${this.root}/${key}`, never);
    return Buffer.from(await read(this.store, object, 0, object.sizeBytes)).toString();
  }

  #keysOf(objects: readonly UfsObject[]): string[] {
    return objects.map(({ path }) => path.slice(this.root.length + 1));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.store.close();
    await this.#folder[Symbol.asyncDispose]();
  }
}

test('links: those that stay in the mount are followed, all others are never read', async (t) => {
  await using mount = await Mount.open();
  const at = (name: string): string => join(mount.path, name);
  await writeFile(join(mount.path, '../secret'), 'secret');
  await mkdir(at('blobs'));
  await writeFile(at('blobs/b'), 'blob');
  await mkdir(at('links'));
  await symlink('../blobs/b', at('links/file'));
  await symlink('../blobs', at('links/folder'));
  await symlink('..', at('links/up'));
  await symlink('self', at('links/self'));
  await symlink('nothing', at('links/dangling'));
  await symlink('../../secret', at('links/outside'));
  await symlink('../..', at('links/above'));
  t.deepEqual(await mount.list(), ['blobs/b', 'links/file', 'links/folder/b']);
  t.deepEqual(await mount.browse('links/', '/', 1), ['links/file', 'links/folder/']);
  t.is(await mount.textOf('links/folder/b'), 'blob');
  for (const key of ['links/outside', 'links/above/secret', 'links/above']) {
    t.is(await codeOf(mount.store.stat(`${mount.root}/${key}`, never)), 'ufs_forbidden', key);
    const object = { path: `${mount.root}/${key}`, version: 'x', sizeBytes: 6, mtimeMs: 0 };
    t.is(await codeOf(read(mount.store, object, 0, 6)), 'ufs_forbidden', key);
    t.is(await codeOf(mount.list(`/${key}`)), 'ufs_forbidden', key);
  }
  t.is(await codeOf(mount.list('/links/up')), 'ufs_forbidden');
  await rm(at('links/file'));
  await rm(at('links/folder'));
  const nothing = mount.store.list({ root: `${mount.root}/links`, limit: 9 }, never);
  await t.throwsAsync(nothing, { message: /only symbolic links that are left out/ });
});

test('links: writes replace and delete the link, not the file that it leads to', async (t) => {
  await using mount = await Mount.open();
  await mount.put('blob', 'blob');
  await symlink('blob', join(mount.path, 'one'));
  await symlink('blob', join(mount.path, 'two'));
  await mount.put('one', 'new');
  await mount.store.writer?.delete(`${mount.root}/two`, never);
  t.deepEqual(await mount.list(), ['blob', 'one']);
  t.is(await mount.textOf('blob'), 'blob');
  await mount.put('latin‛E9/‛FF', 'odd');
  t.is((await readFile(Buffer.from(`${mount.path}/latin\xe9/\xff`, 'latin1'))).toString(), 'odd');
  t.is(await mount.textOf('latin‛E9/‛FF'), 'odd');
  t.is(await codeOf(mount.put('‛C3‛A9', 'x')), 'invalid_argument');
  t.is(await codeOf(mount.store.stat(`${mount.root}/‛C3‛A9`, never)), 'ufs_not_found');
  await mount.store.writer?.delete(`${mount.root}/latin‛E9/‛FF`, never);
  t.deepEqual(await mount.list(), ['blob', 'one']);
});

test('depth: what lies too deep is named once, also by a peer that goes on with the listing', async (t) => {
  await using mount = await Mount.open();
  await mkdir(join(mount.path, 'deep'));
  await writeFile(join(mount.path, 'plain'), '');
  const deepen = 'n=$(printf %0200d 0); for i in $(seq 25); do mkdir $n && cd $n; done 2>/dev/null';
  await promisify(execFile)('sh', ['-c', `${deepen}; true`], { cwd: join(mount.path, 'deep') });
  const found: string[] = [];
  for (let after: string | undefined; ;) {
    const store = new FileUnderStore({ path: mount.root }, ufsDependencies());
    const request = { root: mount.root, limit: 1, namesUnlisted: true };
    const page = await store.list(after === undefined ? request : { ...request, after }, never);
    await store.close();
    found.push(...page.objects.map(() => 'file'), ...(page.unlisted ?? []).map(() => 'unlisted'));
    if (page.done || found.length > 2) break;
    after = page.cursor;
  }
  await promisify(execFile)('rm', ['-rf', join(mount.path, 'deep')]);
  t.deepEqual(found, ['unlisted', 'file']);
});

test('links: one that changes while it is read never gives out a file outside', async (t) => {
  await using mount = await Mount.open();
  const at = (name: string): string => join(mount.path, name);
  await mkdir(join(mount.path, '../out'));
  await writeFile(join(mount.path, '../out/f'), 'secret');
  await mkdir(at('in'));
  await writeFile(at('in/f'), 'inside');
  let isOver = false;
  const swapping = (async () => {
    for (let i = 0; !isOver; i++) {
      await symlink(i % 2 === 0 ? '../out' : 'in', at('next'));
      await rename(at('next'), at('link'));
    }
  })();
  const seen = new Set<string>();
  // The reads may keep in step with the swaps for a while, and so meet only one side.
  for (let i = 0; i < 300 || !seen.has('inside') || !seen.has('ufs_forbidden'); i++) {
    const text = await mount.textOf('link/f').catch(codeOfError);
    seen.add(text);
  }
  isOver = true;
  await swapping;
  seen.delete('ufs_not_found');
  seen.delete('ufs_changed');
  t.deepEqual([...seen].sort(), ['inside', 'ufs_forbidden']);
});

test('pages: the next one goes on with the names of the last, until the directory changes', async (t) => {
  await using mount = await Mount.open();
  for (const name of ['a', 'b', 'd']) await writeFile(join(mount.path, name), name);
  await utimes(mount.path, 1_000, 1_000);
  const next = async (after: string): Promise<string[]> => {
    const from = { prefix: `${mount.root}/`, delimiter: '', after: `${mount.root}/${after}` };
    const { objects } = await mount.store.browse({ ...from, limit: 1 }, never);
    return objects.map(({ path }) => path.slice(mount.root.length + 1));
  };
  t.deepEqual(await next('a'), ['b']);
  await writeFile(join(mount.path, 'c'), 'c');
  await utimes(mount.path, 1_000, 1_000);
  t.deepEqual(await next('b'), ['d'], 'the directory looks unchanged, so it is not read again');
  t.deepEqual(await next('a'), ['b']);
  await utimes(mount.path, 2_000, 2_000);
  t.deepEqual(await next('b'), ['c']);
});

function codeOfError(thrown: unknown): string {
  return thrown instanceof RingloadError ? thrown.code : String(thrown);
}

test('trees: whatever names and links there are, listings hold exactly the files', async (t) => {
  const random = new SeededRandom(seedOf(t));
  for (let round = 0; round < 8; round++) {
    await using mount = await Mount.open();
    await writeFile(join(mount.path, '../outside'), 'outside');
    const all = [latin1(join(mount.path, '../outside')), latin1(mount.path)];
    await growTree(random, latin1(mount.path), all, 2);
    const files = await filesOf(latin1(mount.path));
    const keys = [...files.keys()].sort(comparePaths);
    if (keys.length === 0) continue;
    t.deepEqual(await mount.list(), keys);
    t.deepEqual(await mount.browse('', '', 1 + randomInt(random, 9)), keys);
    const [prefix = ''] = (keys[randomInt(random, keys.length)] ?? '').split('/');
    const below = keys.filter((key) => key.startsWith(prefix));
    t.deepEqual(await mount.browse(prefix, '', 1 + randomInt(random, 9)), below);
    for (const key of keys.slice(0, 50)) {
      t.is(await mount.textOf(key), (await readFile(bytes(files.get(key) ?? ''))).toString(), key);
    }
  }
});
