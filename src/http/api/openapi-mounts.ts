/** JSON Schemas of the API for mounts. */
import { flag, id, object, path, text, type Schema } from './schema-parts.ts';

const credentials: Schema = {
  type: 'object',
  properties: {
    kind: { type: 'string', enum: ['anonymous', 'env', 'file'] },
    ...Object.fromEntries(
      ['accessKeyId', 'secretAccessKey', 'sessionToken'].flatMap((name) => [
        [`${name}Name`, { ...text, description: 'name of an environment variable of each peer' }],
        [`${name}Path`, { ...text, description: 'path of a file on each peer' }],
      ]),
    ),
  },
  required: ['kind'],
  description: 'where each peer finds the keys of the store; without it the AWS chain is used',
};

const settings = {
  endpoint: { ...text, examples: ['https://store.example:9000'] },
  region: text,
  forcePathStyle: flag,
  credentials,
  responseChecksums: { type: 'string', enum: ['verify', 'thorough', 'ignore'] },
  requestPayer: { type: 'string', enum: ['requester'] },
  freshness: { ...text, examples: ['immutable', 'always', 'skip', '30s'] },
  writes: { type: 'string', enum: ['refused', 'through'] },
} satisfies Readonly<Record<string, Schema>>;
const names = Object.keys(settings);

const inodes: Schema = { type: 'string', enum: ['auto', 'use', 'ignore'] };
const source: Schema = { type: 'string', enum: ['cluster', 'configuration'] };
const peers: Schema = {
  type: 'array',
  items: object(
    {
      id,
      source,
      endpoint: text,
      reachable: { ...flag, description: 'whether the peer can use the store' },
      reason: { ...text, description: 'why it cannot' },
    },
    ...['endpoint', 'reachable', 'reason'],
  ),
};
const waitingFor: Schema = {
  type: 'array',
  items: id,
  description: 'members that do not answer; the change is in force on all others',
};

export const MOUNT_SCHEMAS = {
  Mount: object({ path, ...settings }, ...names),
  MountChange: {
    ...object(
      {
        path,
        ...Object.fromEntries(
          Object.entries(settings).map(([name, schema]) => [
            name,
            { oneOf: [schema, { type: 'null' }] },
          ]),
        ),
      },
      ...names,
    ),
    description: 'settings that are not named stay as they are; null gives the default back',
  },
  MountAnswer: object({ mount: object({ path, ...settings }, ...names), waitingFor }),
  MountRemoved: object({
    removed: { ...flag, description: 'false if the cluster had no such mount' },
    waitingFor,
  }),
  MountList: object({
    mounts: {
      type: 'array',
      items: object({ path, ...settings, inodes, source, peers }, ...names, 'inodes'),
    },
    unanswered: { type: 'array', items: id },
  }),
} satisfies Readonly<Record<string, Schema>>;
