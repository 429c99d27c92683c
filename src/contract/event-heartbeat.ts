/** `GET /v1/events` is never silent for longer, so proxies keep it open, and the console notices a peer that hangs. */
export const EVENT_HEARTBEAT_MS = 3000;
