/**
 * Options of the process and of the cluster: addresses, trust, consensus, liveness, log.
 * `schema.ts` has the whole schema and its conventions.
 */
import * as z from 'zod';
import { LABEL_FORM, LABEL_MAX_COUNT, LABEL_PATTERN } from '../../../base/model/copies.ts';
import { GIB, MIB } from '../../../base/units.ts';
import {
  bytes,
  choice,
  DAY_MS,
  durationMs,
  fraction,
  integer,
  list,
  MINUTE_MS,
  SECOND_MS,
  secretText,
  text,
  toggle,
} from './option.ts';
import { DEFAULT_PATIENCE_MS } from '../../../base/short-timers.ts';

/** Shortest cluster secret. Shorter secrets can be guessed offline from one recorded handshake. */
const SECRET_MIN_LENGTH = 16;
const SECRET = z
  .string()
  .min(SECRET_MIN_LENGTH)
  .max(1024)
  .regex(/^[!-~]+$/, 'a secret must be printable ASCII without blanks');
const SECRET_RANGE = `${SECRET_MIN_LENGTH} to 1024 printable ASCII characters`;

export const HOST = z
  .string()
  .regex(/^[A-Za-z0-9._:%-]*$/, 'expected a host name or an IP address');
const HOST_AND_PORT = z
  .string()
  .max(300)
  .regex(/^(?:[A-Za-z0-9._-]+|\[[0-9A-Fa-f:.%]+\]):\d{1,5}$/, 'expected host:port');

export const peer = z.strictObject({
  dataDir: text({
    description:
      'Directory for the data that this peer must not lose: identity, Raft log, metadata of files. Only one process may use a directory.',
    flag: 'data-dir',
    default: './ringload-data',
    placeholder: 'path',
    schema: z.string().min(1),
  }),
  host: text({
    description:
      'Address to listen on. An address other than loopback needs a cluster secret, unless `cluster.insecure` is set.',
    flag: 'host',
    default: '127.0.0.1',
    placeholder: 'host',
    schema: HOST.min(1),
  }),
  advertiseHost: text({
    description:
      'Address that other peers use to connect to this one. Needed when `peer.host` is a wildcard such as 0.0.0.0, unless `peer.join` names this host by its name or address.',
    flag: 'advertise-host',
    default: '',
    defaultText:
      'the value of peer.host; for a wildcard the entry of peer.join that names this host',
    placeholder: 'host',
    schema: HOST,
  }),
  drainMs: durationMs({
    description:
      'How long a stopping peer keeps serving while `/readyz` reports that it is not ready, so that a load balancer can send requests elsewhere.',
    default: 0,
    min: 0,
    max: 10 * MINUTE_MS,
  }),
  stopTimeoutMs: durationMs({
    description:
      'Longest time, after `peer.drainMs`, for which a stopping peer waits for responses that make progress. It may use the first half to hand over its last copies of snapshots. Keep the sum of both settings 15 s below the time after which the process manager kills the peer. If this option is not set, the peer cuts responses off 24 s after the signal and exits within 30 s; a `peer.drainMs` above 5 s extends both times by the excess.',
    default: 40_000,
    min: 0,
    max: 60 * MINUTE_MS,
  }),
  restPort: integer({
    description: 'Port of the REST API and of the links between peers; 0 selects a free port.',
    flag: 'rest-port',
    default: 19_999,
    min: 0,
    max: 65_535,
    placeholder: 'port',
  }),
  dataPort: integer({
    description:
      'Port from which other peers copy segments; 0 selects a free port, which the other peers are told.',
    flag: 'data-port',
    default: 0,
    min: 0,
    max: 65_535,
    placeholder: 'port',
  }),
  join: list({
    description:
      'Peers of the cluster, which may name this peer too: all hosts can have the same list. A peer with a new data directory joins the cluster that it finds there; see `cluster.expect` for a new cluster. With an empty list it starts a new cluster alone.',
    flag: 'join',
    item: HOST_AND_PORT,
    maxCount: 100,
    placeholder: 'host:port',
    range: 'up to 100 host:port',
    defaultText: 'none',
    splitCommas: true,
    parseItem: (item) => item,
    formatItem: String,
  }),
  weight: fraction({
    description:
      'Share of the ring relative to the other peers; usually proportional to the capacity.',
    flag: 'weight',
    default: 1,
    min: 0.01,
    max: 100,
  }),
  zone: text({
    description:
      'Failure domain or rack. Copies and votes are spread over zones, and a peer prefers to read from its own zone.',
    flag: 'zone',
    default: '',
    defaultText: 'none',
    placeholder: 'name',
    schema: z.string().regex(/^[A-Za-z0-9._-]{0,63}$/, 'expected up to 63 of A-Z a-z 0-9 . _ -'),
    range: 'up to 63 of A-Z a-z 0-9 . _ -',
  }),
  guest: toggle({
    description:
      'Run as a guest: a peer with a cache and every protocol, but without a vote and without a share of the ring. For hosts that come and go. It needs `peer.join`.',
    flag: 'guest',
    default: false,
  }),
  rejoinAfterRemoval: toggle({
    description:
      'For process managers that restart every peer, as Kubernetes does. A peer that is removed while it runs stays idle instead of exiting. A removed peer that starts deletes its identity, Raft log and metadata of files, keeps its cache, and joins as a new peer. It needs `peer.join`.',
    default: false,
  }),
  whenCutOff: choice({
    description:
      'What this peer does with reads and listings while it reaches no majority of the voters: serve (the last state that it knows, with the header `x-ringload-cut-off: true`), refuse (status 503, and it is not ready). Versioned paths of snapshots are served in both cases.',
    values: ['serve', 'refuse'],
    default: 'serve',
  }),
  machine: text({
    description:
      'Name of the machine that runs this peer; the Helm chart uses that of the node. `doctor` reports a quorum that depends on one machine.',
    default: '',
    defaultText: 'the host name, or none for a peer on loopback',
    placeholder: 'name',
    schema: z.string().max(253),
  }),
  revision: text({
    description:
      'Any text that changes with each rolling upgrade; the Helm chart uses the hash of the pod template. A peer that reaches no other member passes `/readyz?synced=true` only if it has passed it before with this revision.',
    default: '',
    defaultText: 'none',
    placeholder: 'text',
    schema: z.string().max(200),
  }),
  labels: list({
    description: 'Labels by which `load --on` selects this peer, such as `team=vision`.',
    flag: 'label',
    item: z
      .string('expected a list such as [team=vision]')
      .regex(LABEL_PATTERN, `expected ${LABEL_FORM}`),
    maxCount: LABEL_MAX_COUNT,
    placeholder: 'label=value',
    range: `up to ${LABEL_MAX_COUNT} ${LABEL_FORM}`,
    defaultText: 'none',
    splitCommas: true,
    parseItem: (item) => item,
    formatItem: String,
  }),
});

export const cluster = z.strictObject({
  expect: integer({
    description:
      'Start a new cluster as soon as this many new peers see each other at the addresses of `peer.join`. It must be at least a majority of these addresses. The first load waits until they have all joined. 0: peers with `peer.join` only join an existing cluster.',
    flag: 'expect',
    default: 0,
    min: 0,
    max: 100,
    placeholder: 'count',
  }),
  guestLabels: list({
    description:
      'Labels that guests may have. `load --on` accepts these labels even while no such guest is running. The setting of the leader applies.',
    flag: 'guest-label',
    item: z
      .string('expected a list such as [team=vision]')
      .regex(LABEL_PATTERN, `expected ${LABEL_FORM}`),
    maxCount: 256,
    placeholder: 'label=value',
    range: `up to 256 ${LABEL_FORM}`,
    defaultText: 'none',
    splitCommas: true,
    parseItem: (item) => item,
    formatItem: String,
  }),
  secret: secretText({
    description:
      'Secret that all peers share. Each peer proves to the others that it knows the secret.',
    schema: SECRET,
    range: SECRET_RANGE,
  }),
  secretFile: text({
    description:
      'File with the shared secret; other users must have no access to it (mode 0600). Surrounding blanks are ignored.',
    default: '',
    defaultText: 'none',
    placeholder: 'path',
  }),
  previousSecret: secretText({
    description: 'Old secret that is still accepted while the cluster changes to a new one.',
    schema: SECRET,
    range: SECRET_RANGE,
  }),
  previousSecretFile: text({
    description: 'File with the old secret that is still accepted.',
    default: '',
    defaultText: 'none',
    placeholder: 'path',
  }),
  secretOptional: toggle({
    description:
      'Also accept peers without a secret, while the cluster changes from no secret to a secret or back. With `cluster.insecure`, anyone who can reach the port then has full control.',
    default: false,
  }),
  insecure: toggle({
    description:
      'Serve everybody, on any address. Without a secret, any peer may then join, and without an access file, anyone who can reach the port has full control.',
    flag: 'insecure',
    default: false,
  }),
});

export const tls = z.strictObject({
  certFile: text({
    description:
      'File with the certificate of this peer in PEM form, followed by any intermediate certificates. With it every port accepts connections with and without TLS, and peers use TLS among each other. Replaced files are read again without a restart.',
    default: '',
    defaultText: 'none',
    placeholder: 'path',
  }),
  keyFile: text({
    description:
      'File with the private key of the certificate, without a passphrase; other users must have no access to it (mode 0600).',
    default: '',
    defaultText: 'none',
    placeholder: 'path',
  }),
  caFile: text({
    description:
      'File with the CA certificates that have issued the certificates of all peers. With it peers verify each other: the certificate of each peer must be valid for its `peer.advertiseHost`.',
    default: '',
    defaultText: 'none',
    placeholder: 'path',
  }),
  required: toggle({
    description:
      'Refuse connections without TLS. Set it when all peers have certificates and all clients use https.',
    default: false,
  }),
  plainWithinHost: toggle({
    description:
      'With `tls.required`, still accept connections without TLS from programs on the host of this peer.',
    default: false,
  }),
});

export const raft = z.strictObject({
  tickMs: durationMs({
    description: 'Length of one Raft tick. Other Raft times are counted in ticks.',
    default: 100,
    min: 10,
    max: 10 * SECOND_MS,
    advanced: true,
  }),
  heartbeatTicks: integer({
    description: 'Ticks between heartbeats of the leader.',
    default: 3,
    min: 1,
    max: 100,
    advanced: true,
  }),
  electionTicks: integer({
    description:
      'Ticks without a heartbeat after which a voter starts an election. The actual number is random, between this value and twice this value.',
    default: 10,
    min: 2,
    max: 1_000,
    advanced: true,
  }),
  snapshotEveryEntries: integer({
    description:
      'Number of applied entries between two Raft snapshots. After a Raft snapshot, older entries are removed from the log.',
    default: 10_000,
    min: 5,
    max: 1_000_000,
    advanced: true,
  }),
  maxUncommittedBytes: bytes({
    description:
      'Maximum bytes of commands that the leader keeps while a majority of the voters has not stored them. It refuses further commands with 503.',
    default: 64 * MIB,
    min: 2 * MIB,
    max: GIB,
    advanced: true,
  }),
  maxVoters: integer({
    description:
      'Maximum number of members with a vote; the others are learners. Must be odd. No cluster has more than five voters.',
    default: 5,
    min: 1,
    max: 9,
    advanced: true,
  }),
  replaceVoterAfterMs: durationMs({
    description:
      'Longest time for which a voter may be unreachable before it loses its vote. The leader normally removes the vote sooner: after twice `liveness.suspectAfterMs`, or after `liveness.suspectAfterMs` if the quorum would not survive another failure.',
    default: MINUTE_MS,
    min: SECOND_MS,
    max: DAY_MS,
    advanced: true,
  }),
});

export const liveness = z.strictObject({
  pingIntervalMs: durationMs({
    description: 'Time between pings on an otherwise idle link.',
    default: 500,
    min: 50,
    max: MINUTE_MS,
    advanced: true,
  }),
  linkTimeoutMs: durationMs({
    description: 'Time without any frame after which a link is closed and opened again.',
    default: 2_500,
    min: 100,
    max: 10 * MINUTE_MS,
    advanced: true,
  }),
  suspectAfterMs: durationMs({
    description:
      'Time without contact after which a member becomes suspect: readers try other copies first.',
    default: 3 * SECOND_MS,
    min: 100,
    max: 10 * MINUTE_MS,
    advanced: true,
  }),
  downAfterMs: durationMs({
    description:
      'Time without contact after which a member is down: the ring changes, and other peers copy the data that the member owned.',
    default: 30 * SECOND_MS,
    min: SECOND_MS,
    max: DAY_MS,
  }),
  peerPatienceMs: durationMs({
    description:
      'Minimum time for which a read waits for a peer that does not respond, before it uses the under store. It turns to another copy after 15 % of this time, also in a FUSE mount. A peer without a lease that reaches no majority of the voters for this long is cut off. A member that hardly gets the CPU for twice this time is slow. The shorter waits for peers grow with it. Raise it on hosts whose processes stall for seconds.',
    default: DEFAULT_PATIENCE_MS,
    min: 200,
    max: MINUTE_MS,
    advanced: true,
  }),
  meshMaxPeers: integer({
    description:
      'Largest cluster in which every peer keeps a link to every other one. In a larger cluster most links open on demand.',
    default: 8,
    min: 1,
    max: 10_000,
    advanced: true,
  }),
  linkIdleMs: durationMs({
    description: 'Time without use after which a link that was opened on demand is closed.',
    default: 15 * SECOND_MS,
    min: 100,
    max: DAY_MS,
    advanced: true,
  }),
  removeAfterMs: durationMs({
    description:
      'How long a member may be down, or fail to finish its join, before the leader removes it permanently. 0: never. A new leader starts counting from zero.',
    default: 0,
    min: 0,
    max: 366 * DAY_MS,
  }),
  pruneAfterMs: durationMs({
    description:
      'How long the cluster state keeps a member that has left, for the reports of jobs. The oldest go earlier when there are more than 100. A new leader starts counting from zero.',
    default: DAY_MS,
    min: SECOND_MS,
    max: 366 * DAY_MS,
    advanced: true,
  }),
});

export const log = z.strictObject({
  level: choice({
    description: 'Lowest level that is logged.',
    values: ['debug', 'info', 'warn', 'error', 'silent'],
    default: 'info',
  }),
  format: choice({
    description: 'Log format: json (one JSON object per line), or plain (text for people).',
    values: ['json', 'plain'],
    default: 'json',
  }),
});
