/** A lender and a borrower in one thread, with a real file and a real socket between them. */
import { randomBytes } from 'node:crypto';
import { closeSync, openSync, readdirSync, readlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import type { ExecutionContext } from 'ava';
import { IoQueue, queueMemory } from '../../../src/base/io/io-queue.ts';
import { localSockets } from '../../../src/base/net/io/local-socket.ts';
import { MIB } from '../../../src/base/units.ts';
import { Lender } from '../../../src/fuse/writing/spool/lender.ts';
import { BorrowedBody } from '../../../src/write/objects/io/borrowed-body.ts';
import { requires } from '../../support/requires.ts';
import { tempFolder } from '../../support/temp-folder.ts';
import { waitFor } from '../../support/wait-for.ts';

const test = requires(localSockets() ? undefined : 'Linux and koffi');
const [OFFSET, LENGTH] = [7, 3 * MIB + 1];

async function open(t: ExecutionContext) {
  const folder = await tempFolder('loans');
  const [path, bytes] = [join(folder.path, 'spool'), randomBytes(OFFSET + LENGTH + 9)];
  writeFileSync(path, bytes);
  const fd = openSync(path, 'r+');
  t.teardown(async () => {
    closeSync(fd);
    await folder[Symbol.asyncDispose]();
  });
  const [lender, queue] = [new Lender(), new IoQueue(queueMemory('a spool', 2))];
  const isOfFile = (name: string): boolean => {
    try {
      return readlinkSync(`/proc/self/fd/${name}`) === path;
    } catch {
      return false;
    }
  };
  return {
    expected: bytes.subarray(OFFSET, OFFSET + LENGTH),
    lend: <T>(use: (loan: string) => Promise<T>) =>
      lender.send('peer', { fd, offset: OFFSET, length: LENGTH }, (loan = '') => use(loan)),
    borrow: (loan: string, length = LENGTH) => BorrowedBody.open(loan, length, queue),
    descriptorCount: () => readdirSync('/proc/self/fd').filter(isOfFile).length,
  };
}

test('loans: a ticket gives its range once, and no descriptor stays open', async (t) => {
  const { expected, lend, borrow, descriptorCount } = await open(t);
  await lend(async (loan) => {
    const body = await borrow(loan);
    await t.throwsAsync(borrow(loan), { code: 'invalid_argument' });
    t.true((await buffer(body)).equals(expected));
    t.is(descriptorCount(), 2);
    await body.close(true);
  });
  t.is(descriptorCount(), 1);
});

test('loans: nothing can be borrowed or read after the request has ended', async (t) => {
  const { lend, borrow } = await open(t);
  const unused = await lend((loan) => Promise.resolve(loan));
  await t.throwsAsync(borrow(unused), { code: 'invalid_argument' });
  const body = await lend(borrow);
  const hasFailed = () => buffer(body).then(() => false, Boolean);
  await waitFor(hasFailed, { what: 'the end of the loan' });
  await t.throwsAsync(buffer(body), { code: 'cancelled' });
  await body.close(false);
});

test('loans: a file that ends early fails its body', async (t) => {
  const { lend, borrow } = await open(t);
  await lend(async (loan) => {
    const body = await borrow(loan, LENGTH + 10);
    await t.throwsAsync(buffer(body), { code: 'data_dir_io' });
    await body.close(false);
  });
});
