/** Lends ranges of the spool to peers on this host: see `base/net/loans.ts`. Each spool thread has one. */
import { randomBytes } from 'node:crypto';
import { closeSync, openSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { toRingloadError } from '../../../base/errors.ts';
import { descriptorOf } from '../../../base/limits/descriptors.ts';
import { localSockets } from '../../../base/net/io/local-socket.ts';
import { lenderSocketOf, LOAN_PART_LENGTH } from '../../../base/net/loans.ts';
import { socketPathOf } from '../../../base/net/places.ts';
import type { SpooledBytes } from './spool-tasks.ts';

/** Any user can connect, and must not use up the descriptors of the daemon. */
const CONNECTION_MAX_COUNT = 256;
const TICKET_WAIT_MS = 10_000;

interface Loan {
  readonly bytes: SpooledBytes;
  borrower?: Socket;
}

export class Lender {
  readonly #id = randomHex();
  /** By ticket. */
  readonly #loans = new Map<string, Loan>();
  /** The origins that have taken bytes after they had refused to borrow them. */
  readonly #unable = new Set<string>();
  readonly #server = createServer((socket) => this.#serve(socket));

  constructor() {
    this.#server.maxConnections = CONNECTION_MAX_COUNT;
    // Without the socket no peer can borrow, so they all get the bytes.
    this.#server
      .on('error', () => undefined)
      .listen(socketPathOf(lenderSocketOf(this.#id)))
      .unref();
  }

  /**
   * Gets the bytes to a peer, as a loan if it takes one.
   * @param send sends the request: with this loan, or else with the bytes
   */
  async send<T>(origin: string, bytes: SpooledBytes, send: (loan?: string) => Promise<T>) {
    if (this.#unable.has(origin)) return send();
    const ticket = randomHex();
    const loan: Loan = { bytes };
    this.#loans.set(ticket, loan);
    try {
      return await send(this.#id + ticket);
    } catch (thrown) {
      if (loan.borrower || toRingloadError(thrown).code !== 'invalid_argument') throw thrown;
    } finally {
      this.#loans.delete(ticket);
      loan.borrower?.destroy();
    }
    const result = await send();
    this.#unable.add(origin);
    return result;
  }

  #serve(socket: Socket): void {
    socket.on('error', () => undefined).setTimeout(TICKET_WAIT_MS, () => socket.destroy());
    socket.once('data', (ticket: Buffer) => {
      const loan = this.#loans.get(ticket.toString('latin1'));
      if (!loan || loan.borrower || !pass(socket, loan.bytes)) socket.destroy();
      else loan.borrower = socket.setTimeout(0);
    });
  }
}

/** @returns whether the descriptor is on its way */
function pass(socket: Socket, { fd, offset }: SpooledBytes): boolean {
  let readOnlyFd: number;
  try {
    readOnlyFd = openSync(`/proc/self/fd/${fd}`, 'r');
  } catch {
    return false;
  }
  const isSent = localSockets()?.send(descriptorOf(socket), Buffer.from(`${offset}`), [readOnlyFd]);
  closeSync(readOnlyFd);
  return isSent === true;
}

function randomHex(): string {
  return randomBytes(LOAN_PART_LENGTH / 2).toString('hex');
}
