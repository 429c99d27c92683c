/**
 * Options of the ports for clients, and of who may use them. `schema.ts` has the whole schema and its
 * conventions.
 */
import * as z from 'zod';
import { GIB, KIB, MIB } from '../../../base/units.ts';
import {
  bytes,
  choice,
  durationMs,
  HOUR_MS,
  integer,
  list,
  MINUTE_MS,
  SECOND_MS,
  secretText,
  text,
  toggle,
} from './option.ts';
import { HOST } from './node-options.ts';

export const http = z.strictObject({
  bodyMaxBytes: bytes({
    description: 'Largest request body.',
    default: MIB,
    min: KIB,
    max: 64 * MIB,
    advanced: true,
  }),
  queryMaxBytes: bytes({
    description: 'Longest query string.',
    default: 8 * KIB,
    min: 256,
    max: 16 * KIB,
    advanced: true,
  }),
  hosts: list({
    description:
      'Further names under which clients on the same machine, such as a proxy, reach this peer. Its address, localhost and the name of the machine are always accepted; a request with another name may come from a page of another web site.',
    item: z.string().regex(/^[a-z0-9._-]{1,253}$/, 'expected a host name in lower case'),
    maxCount: 100,
    placeholder: 'name',
    range: 'up to 100 names',
    defaultText: 'none',
    splitCommas: true,
    parseItem: (text) => text,
    formatItem: String,
  }),
  headersTimeoutMs: durationMs({
    description:
      'Longest time for a client to send the headers of a request, from their first byte.',
    default: 10 * SECOND_MS,
    min: 100,
    max: 10 * MINUTE_MS,
    advanced: true,
  }),
  requestTimeoutMs: durationMs({
    description:
      'Longest time for a client to send a whole request. On the S3 port: longest pause within a request body.',
    default: 30 * SECOND_MS,
    min: 100,
    max: HOUR_MS,
    advanced: true,
  }),
});

export const access = z.strictObject({
  file: text({
    description:
      'The access file, which lists the principals (users and teams) of the cluster: names, roles, paths, hashes of tokens, key pairs of S3 clients. Other users must have no access to it (mode 0600). With it, everybody needs a token or a key pair, root too. It is read again when it changes. docs/access.md describes it.',
    default: '',
    defaultText:
      'none: the peer serves the users of the cluster, and on loopback also its own user and root',
    placeholder: 'path',
  }),
  anonymousRole: choice({
    description:
      'The role of callers without a token, on all paths, with or without an access file. Everybody who reaches a port of the peer gets it. none: they are refused.',
    values: ['none', 'read', 'load', 'admin'],
    default: 'none',
  }),
  metrics: choice({
    description:
      'Whether `/metrics` needs a token when other routes do: open (no), token (that of any principal).',
    values: ['open', 'token'],
    default: 'open',
  }),
});

const ACCESS_KEYS = z
  .string()
  .min(1)
  .max(64 * KIB);
const ACCESS_KEYS_RANGE = 'id:secret pairs, separated by blanks or commas';

export const s3 = z.strictObject({
  enabled: toggle({
    description: 'Serve files to S3 clients.',
    default: true,
  }),
  host: text({
    description:
      'Address of the S3 endpoint. An address other than loopback needs a cluster secret, key pairs, an access file, `access.anonymousRole` or `cluster.insecure`.',
    default: '',
    defaultText: 'the value of peer.host',
    placeholder: 'host',
    schema: HOST,
  }),
  port: integer({
    description: 'Port of the S3 endpoint; 0 selects a free port.',
    default: 29_998,
    min: 0,
    max: 65_535,
    placeholder: 'port',
  }),
  domain: text({
    description:
      'Domain of the S3 endpoint: a request to the host bucket.DOMAIN is for that bucket (virtual-hosted style). These names have to resolve to the peers. Path-style requests still work.',
    default: '',
    defaultText: 'none: path style only',
    placeholder: 'domain',
    schema: HOST,
  }),
  threads: integer({
    description:
      'Maximum threads that serve files to clients, at the S3 port and at the other ports. The peer starts with one, and adds more when its threads are busy; 0: the number of CPU cores minus one. For more than 8, the peer needs 512 MiB of memory and 1,024 open files for each. With a limit of fewer than 1,024 open files there is only one.',
    default: 0,
    min: 0,
    max: 512,
    placeholder: 'count',
  }),
  anonymous: choice({
    description:
      'What requests without a signature may do: auto (what callers without a token may do, as long as the peer has no key pairs), allow (besides that, everybody may read every path), refuse (nothing).',
    values: ['auto', 'allow', 'refuse'],
    default: 'auto',
  }),
  region: text({
    description:
      'Region that clients see and must use in their signatures. Without this option clients see us-east-1 and may sign for any region.',
    default: '',
    defaultText: 'any',
    placeholder: 'region',
    schema: z.string().regex(/^[a-z0-9-]{0,63}$/, 'expected a region such as us-east-1'),
  }),
  accessKeys: secretText({
    description:
      'Key pairs of S3 clients, the same on every peer. Do not use key pairs of an under store.',
    schema: ACCESS_KEYS,
    range: ACCESS_KEYS_RANGE,
  }),
  accessKeysFile: text({
    description:
      'File with the key pairs of S3 clients; other users must have no access to it (mode 0600). One `id:secret` per line; lines that begin with # are comments.',
    default: '',
    defaultText: 'none',
    placeholder: 'path',
  }),
});

export const worker = z.strictObject({
  enabled: toggle({
    description:
      'Open another port on `peer.host` that works like an Alluxio worker, for the Python packages alluxio and alluxiofs. These packages read through the S3 endpoint, so it must use port 29998 and accept requests without a signature.',
    default: false,
  }),
  port: integer({
    description: 'Port that works like an Alluxio worker; 0 selects a free port.',
    default: 28_080,
    min: 0,
    max: 65_535,
    placeholder: 'port',
  }),
  pageSizeBytes: bytes({
    description:
      'Size of the pages in which clients read from the worker port. It must be equal to the client option `alluxio.worker.page.store.page.size`, whose default is the same.',
    default: MIB,
    min: KIB,
    max: GIB,
  }),
  missingStatus: choice({
    description:
      'Status of `/v1/info` for a file that does not exist: not-found (404), or internal (500), which alluxiofs up to 1.1.17 expects.',
    values: ['not-found', 'internal'],
    default: 'not-found',
  }),
  tellCredentials: toggle({
    description:
      'Send clients the credentials of stores, so that they can read from a store directly. Only for stores whose `credentials` setting points to files or variables.',
    default: false,
  }),
});
