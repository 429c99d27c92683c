/**
 * A FUSE mount *lends* the body of a write to a peer on its host, which then reads the bytes from the mount's
 * spool. They pass neither a socket nor a serving thread.
 *
 * 1. The mount sends `PUT /v1/writes` without a body. Its parameter `loan` names a socket and a ticket.
 * 2. The peer connects to that abstract Unix socket, and sends the ticket.
 * 3. The mount responds with the offset of the body in decimal digits, and passes a read-only descriptor.
 * 4. The peer reads the bytes and checks them like any other body. It stops if the connection ends.
 *
 * Every user can see the name of the socket. Only the peer gets the ticket, which works once, and only while
 * its request is under way. A peer that cannot borrow responds with 400, as does one that does not know the
 * parameter. The mount then sends the bytes.
 */
import { SOCKET_PATH_BYTES } from './places.ts';

/** Of the id of a socket, and of a ticket. Both are random hex digits. */
export const LOAN_PART_LENGTH = 32;
/** The id, and then the ticket. */
export const LOAN = new RegExp(`^[0-9a-f]{${2 * LOAN_PART_LENGTH}}$`);

/** The fixed beginning keeps a client from naming the socket of another program. */
export function lenderSocketOf(id: string): string {
  return `@ringload-spool-${id}`.padEnd(SOCKET_PATH_BYTES, '-');
}
