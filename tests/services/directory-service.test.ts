import test from 'ava';
import { NodeDirectoryService } from '../../src/services/directory-service.ts';
import { MemoryUnderStore } from '../support/memory/memory-under-store.ts';

test('directories: page by page, each child comes once', async (t) => {
  const store = new MemoryUnderStore();
  const keys = ['a-b', 'a/1', 'a/2/x', 'ab', 'b/c/d/e', 'c', 'd/', 'd/1', 'ü/1', '\u{1f642}'];
  for (const key of keys) store.put(`s3://b/${key}`, Buffer.from(key));
  const service = new NodeDirectoryService({ mounts: ['s3://b'], storeOf: () => store });
  const namesIn = async (
    path: string,
    limit: number,
    isRecursive = false,
  ): Promise<readonly string[]> => {
    const names: string[] = [];
    for (let after: string | undefined; ;) {
      const request = { path, limit, isRecursive, ...(after !== undefined && { after }) };
      const { directories, files, next } = await service.children(request);
      names.push(...directories.map((each) => `${each}/`), ...files.map((file) => file.path));
      if (next === undefined) return names.sort();
      after = next;
    }
  };
  for (const limit of [1, 2, 1000]) {
    const children = ['a-b', 'a/', 'ab', 'b/', 'c', 'd/', 'ü/', '\u{1f642}'];
    t.deepEqual(await namesIn('s3://b', limit), children.map((name) => `s3://b/${name}`).sort());
    t.deepEqual(await namesIn('s3://b/d', limit), ['s3://b/d/1']);
    t.deepEqual(await namesIn('s3://b/a', limit, true), ['s3://b/a/1', 's3://b/a/2/x']);
  }
});
