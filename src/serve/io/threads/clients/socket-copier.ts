/**
 * A short-lived process that gets a listening socket from its parent and sends it back: so the parent
 * gets one more descriptor for it, see `own-listener.ts`.
 */
import { Socket } from 'node:net';
import { LISTENER_FD } from './shared-port.ts';

const socket = new Socket({ fd: LISTENER_FD, readable: false, writable: false });
const { _handle: handle } = socket as unknown as { readonly _handle: Socket };
// Until the parent has received it.
process.once('disconnect', () => process.exit());
process.send?.('listener', handle);
