/**
 * Wraps the calls in which records travel between peers, and applies the marks of missed loads to each
 * record. So no caller has to know of marks.
 *
 * If the sender has missed a load of the file, its record arrives flagged as doubted, and is never stored at
 * another peer. If only the receiver has missed the load, the record arrives as confirmed, so that the
 * receiver's marks do not put it in doubt.
 */
import type { Call } from '../../base/calls/peer-call.ts';
import { RingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { ChangesInForce } from '../changes-in-force.ts';
import type { MarkTable } from './mark-table.ts';

type Records = readonly FileRecord[];

interface RecordCalls<Scan> {
  readonly record: Call<{ path: string }, FileRecord | undefined>;
  readonly records: Call<readonly string[], Records>;
  readonly scan: Call<Scan, Records>;
  readonly repairHandOver: Call<Records, Records>;
  readonly repairMove: Call<Records, Records>;
}

export function judgedCalls<Scan>(
  self: PeerId,
  calls: RecordCalls<Scan>,
  changes: ChangesInForce,
): RecordCalls<Scan> {
  const judging = <Request, Response>(
    call: Call<Request, Response>,
    judge: (response: Response, from: PeerId, marks: MarkTable) => Response,
  ): Call<Request, Response> => {
    // Use the marks from the time of the request, because a mark may end while an older response is on its
    // way.
    const judged = (
      from: PeerId,
      asked: Promise<Response>,
      marks = changes.loadMarks,
    ): Promise<Response> =>
      marks.marks.length === 0 ? asked : asked.then((response) => judge(response, from, marks));
    return {
      ...call,
      ask: (to, request, deadlineMs) => judged(to, call.ask(to, request, deadlineMs)),
      askTogether: (to, request) => judged(to, call.askTogether(to, request)),
      askAll: async (to, request, deadlineMs) => {
        const marks = changes.loadMarks;
        const { responses, failed } = await call.askAll(to, request, deadlineMs);
        return {
          responses: new Map([...responses].map(([from, it]) => [from, judge(it, from, marks)])),
          failed,
        };
      },
    };
  };
  const one = (record: FileRecord, from: PeerId, marks: MarkTable): FileRecord =>
    marks.isBehind(from, record)
      ? { ...record, isDoubted: true }
      : changes.confirmed(record, marks.over(self, record));
  const all = (records: Records, from: PeerId, marks: MarkTable): Records =>
    records.map((record) => one(record, from, marks));
  const toStore = (records: Records, from: PeerId, marks: MarkTable): Records => {
    if (!records.some((record) => marks.isBehind(from, record))) return all(records, from, marks);
    throw new RingloadError(
      'overloaded',
      `peer ${from} must first check the files of a load that it has missed`,
    );
  };
  const offering = (call: Call<Records, Records>): Call<Records, Records> => {
    const handOver = judging(call, toStore);
    return {
      ...handOver,
      handle: (take) =>
        handOver.handle((offered, from) => take(toStore(offered, from, changes.loadMarks), from)),
      ask: (to, offered, deadlineMs) => {
        const marks = changes.loadMarks;
        const confirmed = offered.map((record) =>
          marks.isBehind(self, record) ? record : changes.confirmed(record, marks.over(to, record)),
        );
        return handOver.ask(to, confirmed, deadlineMs);
      },
    };
  };
  return {
    record: judging(calls.record, (record, from, marks) => record && one(record, from, marks)),
    records: judging(calls.records, all),
    scan: judging(calls.scan, all),
    repairHandOver: offering(calls.repairHandOver),
    repairMove: offering(calls.repairMove),
  };
}
