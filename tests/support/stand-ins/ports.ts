/** Collaborators of ports that do nothing. A test spreads them first, and then gives those that it looks at. */
import type { Grace } from '../../../src/base/http/closing.ts';
import type { HttpAppOptions } from '../../../src/http/app.ts';
import type { Callers } from '../../../src/http/rest/access/guard.ts';
import type { ClientServerOptions } from '../../../src/read/server/io/client-server.ts';
import type { SegmentServerOptions } from '../../../src/read/server/io/segment-server.ts';

const ignore = (): undefined => undefined;

/** A port that closes cuts its open responses at once. */
const NO_GRACE: Grace = { onProgress: ignore, wait: async () => undefined };

export const CLIENT_SERVER_STAND_INS = {
  grace: NO_GRACE,
  handleCalls: ignore,
  onReport: ignore,
} satisfies Partial<ClientServerOptions>;

export const SEGMENT_SERVER_STAND_INS = {
  grace: NO_GRACE,
  onReads: ignore,
  follow: ignore,
  onFollowed: ignore,
} satisfies Partial<SegmentServerOptions>;

export const EVERYBODY: Callers = {
  wantsTokens: false,
  tokenless: { ownUser: 'admin', others: 'admin' },
  guardsMetrics: false,
  find: () => undefined,
  findSigner: () => undefined,
};

export const APP_STAND_INS = {
  callers: EVERYBODY,
  onExchange: ignore,
} satisfies Partial<HttpAppOptions>;
