/**
 * Jobs, members, mounts and rules as this peer knows them, kept up to date by `GET /v1/events`. It works
 * without a leader. When the connection breaks, the book goes on after the last event that it has seen.
 * The stream has a heartbeat, so its silence shows that the peer hangs.
 */
import type { EventKind } from '../../src/cluster/state/cluster-events.ts';
import type { JobCounters, JobState } from '../../src/load/job/report/job-status.ts';
import { EVENT_HEARTBEAT_MS } from '../../src/contract/event-heartbeat.ts';
import { entry, giveUpReads, Refusal, send, textLines } from './api.ts';
import { Cell } from './cell.ts';

export interface BookJob {
  readonly id: string;
  readonly path: string;
  /** All paths of the load. */
  readonly paths?: readonly string[];
  /** Present if the load takes its paths from the file `path`. */
  readonly index?: object;
  readonly alias?: string;
  /** The selectors of the peers that get a copy. */
  readonly on?: readonly string[];
  readonly state: JobState;
  readonly createdAtMs: number;
  readonly endedAtMs?: number;
  readonly failure?: { readonly code: string; readonly message: string };
  /** As of the last checkpoint. */
  readonly counters?: JobCounters;
}

interface Book {
  /** Newest first. */
  readonly jobs: readonly BookJob[];
  /** False until everything was told once. */
  readonly isRead: boolean;
}

/** `lost`: this peer does not answer, since that time. */
export type Link = { readonly lostSinceMs?: number; readonly reason?: string };

const RETRY_MS = 1000;
const SILENT_MAX_MS = 3 * EVENT_HEARTBEAT_MS;
/** Events come in bursts: the page is drawn once for all of them. */
const DRAW_MS = 100;

export const book = new Cell<Book>({ jobs: [], isRead: false });
export const link = new Cell<Link>({});

const listeners = new Set<(kind: EventKind) => void>();

/** Called for each event, for those who want to ask for more than the event says. */
export function onEvent(listener: (kind: EventKind) => void): () => void {
  listeners.add(listener);
  return () => {
    listeners.delete(listener);
  };
}

/** Never ends. */
export async function keepBook(): Promise<never> {
  const known: Record<EventKind, Map<string, object>> = {
    job: new Map(),
    member: new Map(),
    mount: new Map(),
    rule: new Map(),
  };
  let after: string | undefined;
  let heardAtMs = Date.now();
  for (;;) {
    // Browsers keep six connections to a peer at most: tabs that nobody sees leave them to the others.
    await becomes(() => !document.hidden, onSight);
    const hidden = new AbortController();
    const end = onSight(() => {
      if (document.hidden) hidden.abort();
    });
    let silence: ReturnType<typeof setTimeout> | undefined;
    const listen = (): void => {
      clearTimeout(silence);
      silence = setTimeout(giveUpReads, SILENT_MAX_MS);
    };
    const hear = (): void => {
      heardAtMs = Date.now();
      listen();
    };
    try {
      await becomes(
        () => entry.value === 'open',
        (listener) => entry.watch(listener),
      );
      const address = `v1/events${after === undefined ? '' : `?after=${after}`}`;
      listen();
      const response = await send(address, { signal: hidden.signal });
      hear();
      if (link.value.lostSinceMs !== undefined) link.set({});
      for await (const { kind, number, value } of eventsIn(response, hear)) {
        after = number;
        if (kind === 'reset') for (const each of Object.values(known)) each.clear();
        else tell(known, kind, value);
        write(known);
      }
    } catch (thrown) {
      const reason = thrown instanceof Refusal ? thrown.message : 'the connection broke';
      if (entry.value === 'open' && !hidden.signal.aborted)
        link.set({ lostSinceMs: heardAtMs, reason });
    }
    clearTimeout(silence);
    end();
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
}

type Watch = (listener: () => void) => () => void;

const onSight: Watch = (listener) => {
  document.addEventListener('visibilitychange', listener);
  return () => {
    document.removeEventListener('visibilitychange', listener);
  };
};

/** Resolves when it is so; `watch` tells when to look again. */
function becomes(isSo: () => boolean, watch: Watch): Promise<void> {
  if (isSo()) return Promise.resolve();
  return new Promise((resolve) => {
    const end = watch(() => {
      if (!isSo()) return;
      end();
      resolve();
    });
  });
}

interface Told {
  readonly kind: EventKind | 'reset';
  readonly number: string;
  readonly value: { readonly id: string; readonly gone?: true };
}

async function* eventsIn(
  response: Response,
  onLine: () => void,
): AsyncGenerator<Told, void, undefined> {
  let fields: Record<string, string> = {};
  for await (const line of textLines(response)) {
    onLine();
    const [name, value] = line.split(/: (.*)/s, 2);
    if (line !== '' && name !== undefined) {
      if (name !== '') fields[name] = value ?? '';
      continue;
    }
    const { id: number, event, data } = fields;
    fields = {};
    if (number === undefined || event === undefined || data === undefined) continue;
    yield { kind: event as Told['kind'], number, value: JSON.parse(data) as Told['value'] };
  }
}

function tell(
  known: Record<EventKind, Map<string, object>>,
  kind: EventKind,
  value: Told['value'],
): void {
  if (value.gone) known[kind].delete(value.id);
  else known[kind].set(value.id, value);
  for (const listener of listeners) listener(kind);
}

let drawing: ReturnType<typeof setTimeout> | undefined;
function write(known: Record<EventKind, ReadonlyMap<string, object>>): void {
  drawing ??= setTimeout(() => {
    drawing = undefined;
    const jobs = [...known.job.values()] as BookJob[];
    book.set({
      jobs: jobs.sort((a, b) => b.createdAtMs - a.createdAtMs),
      isRead: true,
    });
  }, DRAW_MS);
}
