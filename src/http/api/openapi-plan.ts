/** JSON Schema of the plan of a load. It matches the interface in `job/report/load-plan.ts`. */
import { PRIORITIES } from '../../base/path-rule.ts';
import { count, flag, id, object, path, text, type Schema } from './schema-parts.ts';

function listOf(items: Schema): Schema {
  return { type: 'array', items };
}

function counts(...names: readonly string[]): Record<string, Schema> {
  return Object.fromEntries(names.map((name) => [name, count]));
}

const peer = object(
  {
    peerId: id,
    address: text,
    capacityBytes: count,
    usedBytes: { ...count, description: 'in use before the load' },
    usedAfterBytes: { ...count, description: 'in use when the load has ended' },
    storedBytes: { ...count, description: 'what the load stores there' },
    skippedBytes: { ...count, description: 'what the load needs there and is cached already' },
    evictedBytes: { ...count, description: 'what is evicted there to make room' },
    lackingBytes: { ...count, description: 'what has no room there, whatever is evicted' },
  },
  ...['capacityBytes', 'usedBytes', 'usedAfterBytes', 'evictedBytes'],
);

const eviction = object(
  {
    path: { ...path, description: 'a folder; absent for what the caller may not see' },
    rule: { ...path, description: 'the longest path with a rule that holds there' },
    priority: { type: 'string', enum: PRIORITIES },
    segments: count,
    bytes: count,
  },
  ...['path', 'rule'],
);

const time: Schema = {
  ...object({ ...counts('minMs', 'maxMs'), jobs: count }),
  description: 'drawn from the newest loads of a similar kind; absent when there is none',
};

/** @param spec the schema of a job's spec */
export function loadPlan(spec: Schema): Schema {
  return object(
    {
      spec,
      complete: {
        ...flag,
        description: 'false if the time was over before the end of the listing',
      },
      coveredTo: { ...path, description: 'the last path of an incomplete plan' },
      fits: { ...flag, description: 'false if the load cannot succeed as the cluster is' },
      warnings: {
        ...listOf(text),
        description: 'if the load does not fit, the first ones tell why',
      },
      counters: {
        ...object(
          counts(
            ...['listedFiles', 'loadedFiles', 'skippedFiles', 'failedFiles', 'filteredFiles'],
            ...['listedBytes', 'loadedBytes', 'skippedBytes', 'failedBytes', 'replicaBytes'],
            ...['ufsBytes', 'copiedBytes', 'removedFiles'],
          ),
          // Peers of earlier versions do not send it.
          'removedFiles',
        ),
        description: 'what the counters of the job will be',
      },
      filtered: {
        ...listOf(object({ filter: text, ...counts('files', 'bytes') })),
        description: 'what each filter leaves out',
      },
      storeRequests: {
        ...object(counts('list', 'head', 'get')),
        description: 'requests of the load to the store',
      },
      peers: listOf(peer),
      evictions: { ...listOf(eviction), description: 'the largest ones, at most 100' },
      failedFiles: listOf(object({ path, code: text, message: text })),
      time,
    },
    ...['coveredTo', 'time'],
  );
}
