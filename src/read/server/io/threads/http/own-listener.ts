/**
 * Gives a thread a descriptor of its own for a socket on which another thread listens.
 *
 * Two threads cannot share a descriptor: when one of them closes it, the event loop of the other one
 * aborts the process.
 */
import type { AddressInfo, Server } from 'node:net';
import { descriptorOf } from '../../../../../base/limits/descriptors.ts';
import { listenedHost } from '../../../../../base/text/host-port.ts';
import { ThreadLoads } from '../../../thread-loads.ts';
import { descriptorCopier } from '../../kernel.ts';
import { postToMainThread as tell, type ThreadOptions } from '../thread-messages.ts';

/** Listens on the port of this thread, and tells the main thread the result. */
export function listenInThread(
  server: Server,
  { host, port, listenerFd, place }: ThreadOptions,
): void {
  const onListening = (): void => {
    new ThreadLoads(place.loads).add(place.number, 'listening', 1);
    const address = server.address() as AddressInfo | null;
    tell({ kind: 'listening', port: address?.port ?? 0, fd: descriptorOf(server) });
  };
  server.once('listening', onListening);
  server.on('error', ({ code = '', message }: NodeJS.ErrnoException) => {
    if (!server.listening) tell({ kind: 'listen-failed', systemCode: code, message });
  });
  if (port === undefined) onListening();
  else if (listenerFd === undefined) server.listen(port, listenedHost(host));
  else listenBeside(server, listenerFd);
}

/** Errors are events of the server. @param fd of the other thread */
function listenBeside(server: Server, fd: number): void {
  const copy = descriptorCopier()(fd);
  if (copy >= 0) server.listen({ fd: copy });
  else server.emit('error', new Error('no descriptor is left for a copy of the socket'));
}
