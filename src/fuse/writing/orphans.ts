/**
 * An *orphan* is a change that is still running after its program was killed. The store may already have its
 * request, so it runs to its end, but without further attempts unless it stores output. The kernel no longer holds locks for it, so later requests for its names
 * or its draft wait here. Otherwise the late delete of a killed `rm` could take the next file of that name.
 */
import { isAtOrBelow } from '../../stores/path.ts';
import type { FuseRequest, Operation } from '../kernel/channel.ts';
import { OP, readName, readU64 } from '../kernel/protocol.ts';
import type { Draft } from './draft.ts';
import type { Drafts } from './drafts.ts';
import type { WritingParts } from './parts.ts';
import { forCaller } from './patience.ts';

/** Where the name begins in the body of a request. */
const NAME_AT: Partial<Record<number, number>> = {
  [OP.LOOKUP]: 0,
  [OP.UNLINK]: 0,
  [OP.RMDIR]: 0,
  [OP.MKDIR]: 8,
  [OP.RENAME]: 8,
  [OP.RENAME2]: 16,
  [OP.LINK]: 8,
  [OP.CREATE]: 16,
};
const READS: readonly number[] = [OP.LOOKUP, OP.GETATTR, OP.READ, OP.READDIRPLUS];
/** A lock that waits has to stay open to signals, and FLUSH has to inspect its process at once. */
const UNGUARDED: readonly number[] = [OP.SETLK, OP.SETLKW, OP.FLUSH];
const UPLOADS: readonly number[] = [OP.FLUSH, OP.FSYNC];

/** What a request is about: a draft, or names. */
interface Subject {
  readonly opcode: number;
  readonly draft: Draft | undefined;
  readonly paths: readonly string[];
}

export class Orphans {
  readonly #parts: Pick<WritingParts, 'table' | 'settings'>;
  readonly #drafts: Pick<Drafts, 'get'>;
  /** Each with its end, which never rejects. */
  readonly #running = new Map<Subject, Promise<unknown>>();

  constructor(parts: WritingParts, drafts: Pick<Drafts, 'get'>) {
    this.#parts = parts;
    this.#drafts = drafts;
  }

  /** Lets an operation wait for orphans, and become one. FLUSH waits by itself, with {@link ended}. */
  guard(operation: Operation): Operation {
    const guarded: Operation = (request, body) => {
      const { opcode } = request;
      const isRead = READS.includes(opcode);
      if (isRead && this.#running.size === 0) return operation(request, body);
      const subject = this.#subjectOf(request, body);
      const earlier =
        !UNGUARDED.includes(opcode) && this.ended((orphan) => holdsUp(orphan, subject));
      if (earlier) return runAfter(earlier, guarded, request, body, this.#parts.settings);
      const hasLeft = (): boolean => request.isKilled && subject.draft?.isOutput !== true;
      const running = forCaller(hasLeft, () => operation(request, body));
      if (!running || isRead) return running;
      request.onKilled = () => {
        const forget = (): boolean => this.#running.delete(subject);
        this.#running.set(subject, running.then(forget, forget));
      };
      return running;
    };
    return guarded;
  }

  /** Resolves when these orphans have ended. Undefined: there are none. */
  ended(isMeant: (orphan: Subject) => boolean): Promise<unknown> | undefined {
    const ends = [...this.#running].flatMap(([orphan, end]) => (isMeant(orphan) ? [end] : []));
    return ends.length > 0 ? Promise.all(ends) : undefined;
  }

  /** The paths of output that orphans still write or store. */
  unstored(): string[] {
    return [...this.#running.keys()].flatMap(({ draft }) => (draft?.isOutput ? draft.path : []));
  }

  #subjectOf({ opcode, nodeId }: FuseRequest, body: Buffer): Subject {
    const pathOf = (parentId: number, at: number): string =>
      `${this.#parts.table.get(parentId).path}/${readName(body, at)}`;
    const nameAt = NAME_AT[opcode];
    const paths = nameAt === undefined ? [] : [pathOf(nodeId, nameAt)];
    if (opcode === OP.RENAME || opcode === OP.RENAME2)
      paths.push(pathOf(readU64(body, 0), body.indexOf(0, nameAt) + 1));
    return { opcode, draft: this.#drafts.get(nodeId), paths };
  }
}

/** Runs the operation later, unless its program is killed meanwhile. The wait has no deadline. */
export async function runAfter(
  earlier: Promise<unknown>,
  operation: Operation,
  request: FuseRequest,
  body: Buffer,
  { timeoutMs }: WritingParts['settings'],
): Promise<void> {
  const kept = Buffer.from(body);
  request.deadlineMs = Infinity;
  await earlier;
  request.deadlineMs = performance.now() + timeoutMs;
  if (!request.isKilled) await operation(request, kept);
}

function holdsUp(orphan: Subject, { opcode, draft, paths }: Subject): boolean {
  // Other programs go on writing an open file while it is uploaded.
  if (draft)
    return draft === orphan.draft && (opcode === OP.RELEASE || !UPLOADS.includes(orphan.opcode));
  return (orphan.draft ? [orphan.draft.path] : orphan.paths).some((held) =>
    paths.some(
      (path) => isAtOrBelow(held, path) || (opcode !== OP.LOOKUP && isAtOrBelow(path, held)),
    ),
  );
}
