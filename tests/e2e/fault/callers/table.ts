/** Who may do what. This table says what the manual promises, and imports nothing of the product. */

export type Need = 'nothing' | 'read' | 'load' | 'admin' | 'never';

/** `own` runs the peer. */
export const USERS = { own: 4711, root: 0, second: 65_534 } as const;

export interface Rights {
  readonly user: keyof typeof USERS;
  /** The principal whose token and key pair the caller presents. No access file has `wrong`. */
  readonly token?: 'read' | 'load' | 'admin' | 'limited' | 'mixed' | 'wrong';
  readonly role: Need;
  /** On the files of the test. Default: the same role. */
  readonly onFiles?: Need;
  /** At the S3 port. Default: the same role. */
  readonly s3?: Need;
  /** It gets none of the files. */
  readonly hasOtherPaths?: true;
  /** It may open a link and read at the data port, without the secret. */
  readonly isPeer?: true;
}

export interface Setup {
  readonly hasAccessFile: boolean;
  readonly env: Readonly<Record<string, string>>;
  readonly callers: readonly Rights[];
  readonly isInCampaign?: true;
}

const SECRET = { RINGLOAD_CLUSTER_SECRET: 'the-secret-of-the-callers' };

export const PEERS: Readonly<Record<string, Setup>> = {
  'with default settings serves its own user and root': {
    hasAccessFile: false,
    env: { RINGLOAD_ACCESS_ANONYMOUS_ROLE: 'none' },
    callers: [
      { user: 'own', role: 'admin', isPeer: true },
      { user: 'own', token: 'wrong', role: 'admin', isPeer: true },
      { user: 'root', role: 'admin', isPeer: true },
      { user: 'second', role: 'nothing' },
      { user: 'second', token: 'admin', role: 'nothing' },
    ],
  },
  'with an access file goes by tokens alone': {
    hasAccessFile: true,
    env: SECRET,
    callers: [
      { user: 'own', role: 'nothing' },
      { user: 'root', role: 'nothing' },
      { user: 'root', token: 'wrong', role: 'nothing' },
      { user: 'second', role: 'nothing' },
      { user: 'second', token: 'read', role: 'read' },
      { user: 'second', token: 'load', role: 'load' },
      { user: 'second', token: 'admin', role: 'admin' },
      { user: 'second', token: 'limited', role: 'load', hasOtherPaths: true },
      { user: 'second', token: 'mixed', role: 'load', onFiles: 'read' },
    ],
  },
  'with an access file and a role for callers without a token': {
    hasAccessFile: true,
    env: { RINGLOAD_ACCESS_ANONYMOUS_ROLE: 'load', RINGLOAD_S3_ANONYMOUS: 'allow' },
    callers: [
      { user: 'root', role: 'load', s3: 'read', isPeer: true },
      { user: 'second', role: 'load', s3: 'read' },
      { user: 'second', token: 'wrong', role: 'nothing' },
      { user: 'second', token: 'admin', role: 'admin' },
    ],
  },
  'with only a role for callers without a token': {
    hasAccessFile: false,
    env: { ...SECRET, RINGLOAD_ACCESS_ANONYMOUS_ROLE: 'read' },
    isInCampaign: true,
    callers: [
      { user: 'own', role: 'admin' },
      { user: 'second', role: 'read' },
      { user: 'second', token: 'admin', role: 'read' },
    ],
  },
  'that lets unsigned S3 clients read': {
    hasAccessFile: false,
    env: { RINGLOAD_S3_ANONYMOUS: 'allow' },
    isInCampaign: true,
    callers: [
      { user: 'own', role: 'admin', isPeer: true },
      { user: 'second', role: 'nothing', s3: 'read' },
      { user: 'second', token: 'wrong', role: 'nothing', s3: 'read' },
    ],
  },
  'with --insecure serves everybody': {
    hasAccessFile: false,
    env: { RINGLOAD_CLUSTER_INSECURE: 'true' },
    isInCampaign: true,
    callers: [{ user: 'second', role: 'admin', isPeer: true }],
  },
};

/** The routes of the REST port and of the worker port, by what they need. HEAD goes with GET. */
export const ROUTES: Readonly<Record<Need, readonly string[]>> = {
  nothing: ['GET /health', 'GET /healthz', 'GET /livez', 'GET /readyz', 'GET /metrics'],
  read: [
    'GET /api/v1/master/progress_job/load',
    'GET /api/v1/master/list_job',
    'GET /api/v1/master/progress_job/free',
    'GET /api/v1/load',
    'POST /v1/jobs',
    'GET /v1/jobs',
    'GET /v1/loads',
    'GET /v1/loads/unfinished',
    'POST /v1/jobs/lookup',
    'GET /v1/jobs/:id',
    'GET /v1/schedules',
    'GET /v1/snapshots',
    'GET /v1/snapshots/shown',
    'GET /v1/repository',
    'POST /v1/snapshots/hold',
    'POST /v1/snapshots/release',
    'GET /v1/snapshots/jobs',
    'POST /v1/snapshots/jobs/start',
    'POST /v1/snapshots/jobs/report',
    'POST /v1/snapshots/jobs/forget',
    'GET /v1/snapshots/diff',
    'GET /v1/snapshots/export',
    'POST /v1/snapshots/locks',
    'GET /v1/files',
    'GET /v1/files/content',
    'POST /v1/files/batch',
    'GET /v1/files/ranges',
    'GET /v1/files/list',
    'GET /v1/files/children',
    'GET /v1/files/changes',
    'GET /v1/files/places',
    'GET /v1/files/placement',
    'GET /v1/cache/check',
    'GET /v1/cache/usage',
    'GET /v1/cache/rules',
    'GET /v1/cluster',
    'GET /v1/self',
    'GET /v1/whoami',
    'GET /v1/history',
    'GET /v1/doctor/faults',
    'GET /v1/mounts',
    'GET /v1/readers',
    'POST /v1/readers/report',
    'POST /v1/readers/explain',
    'GET /v1/events',
    'GET /version',
    'GET /openapi.json',
    'GET /hf/api/organizations/:org/overview',
    'GET /hf/api/:kind/:name/revision/:revision',
    'GET /hf/api/:kind/:name/tree/:revision',
    'GET /hf/api/:kind/:name/tree/:revision/*folder',
    'POST /hf/api/:kind/:name/paths-info/:revision',
    'GET /hf/api/:kind/:name/commits/:revision',
    'GET /hf/api/:kind/:name/refs',
    'GET /hf/api/:kind/:name/auth-check',
    'GET /hf/api/:kind/:name',
    'GET /hf/datasets/:name/resolve/:revision/*file',
    'GET /hf/kernels/:name/resolve/:revision/*file',
    'GET /hf/spaces/:name/resolve/:revision/*file',
    'GET /hf/:name/resolve/:revision/*file',
    'GET /hf/api/:kind/:name/xet-read-token/:revision',
    'GET /hf/api/:kind/:name/xet/:revision/v2/reconstructions/:id',
    'GET /hf/api/:kind/:name/xet/:revision/v1/reconstructions/:id',
    'GET /hf/api/:kind/:name/xet/:revision/reconstructions/:id',
    'GET /hf/api/:kind/:name/xet/:revision/reconstruction/:id',
    'GET /hf/api/:kind/:name/xet/:revision/xorbs/:id/:range',
    'GET /v1/node',
    'GET /v1/info',
    'GET /v1/ufsInfo',
    'GET /v1/chunk/:id',
    'GET /v1/range/:id',
    'GET /v1/file/:id/page/:index',
    'GET /v1/head/:id',
    'GET /v1/tail/:id',
  ],
  load: [
    'GET /v1/load',
    'POST /v1/load',
    'POST /api/v1/master/submit_job/load',
    'POST /api/v1/master/stop_job/load',
    'POST /api/v1/master/submit_job/free',
    'POST /api/v1/master/stop_job/free',
    'POST /api/v1/load',
    'DELETE /api/v1/load',
    'POST /v1/jobs/:id/stop',
    'POST /v1/jobs/:id/retry',
    'POST /v1/jobs/:id/verify',
    'POST /v1/plan',
    'POST /v1/plan/import',
    'POST /v1/schedules',
    'DELETE /v1/schedules/:id',
    'POST /v1/snapshots/rollback',
    'POST /v1/snapshots/promote',
    'POST /v1/snapshots/remove',
    'POST /v1/snapshots/tag',
    'POST /v1/snapshots/untag',
    'GET /v1/writes',
    'PUT /v1/writes',
    'POST /v1/writes/copy',
    'POST /v1/writes/begin',
    'POST /v1/writes/complete',
    'POST /v1/writes/appended',
    'GET /v1/writes/rename',
    'POST /v1/writes/rename',
    'DELETE /v1/writes',
    'POST /v1/cache/free',
    'POST /v1/cache/rules',
    'POST /v1/rm/:id',
  ],
  never: [
    'POST /v1/mkdir/:id',
    'POST /v1/touch/:id',
    'POST /v1/mv/:id',
    'POST /v1/copy/:id',
    'POST /v1/chunk/:id',
    'POST /v1/file/:id/page/:index',
  ],
  admin: [
    'GET /v1/cluster/setup',
    'POST /v1/cluster/setup',
    'POST /v1/snapshots/hand-over',
    'GET /v1/cluster/audit',
    'POST /v1/cluster/transfer',
    'POST /v1/cluster/restart',
    'GET /v1/users',
    'POST /v1/users/credentials',
    'POST /v1/users/set',
    'POST /v1/users/revoke',
    'DELETE /v1/cluster/members/:id',
    'POST /v1/cluster/placement',
    'GET /v1/cluster/recovery',
    'POST /v1/cluster/recovery',
    'POST /v1/doctor',
    'GET /v1/support',
    'POST /v1/mounts',
    'PATCH /v1/mounts',
    'DELETE /v1/mounts',
    'POST /v1/bench',
    'GET /v1/bench/use',
  ],
};

/** All but the admin have the role `load`. `owner` publishes the directories. */
export const COLLEAGUES = ['colleague', 'owner', 'maker', 'admin'] as const;

/** Who may end what somebody has made. That is `maker`, unless the row says otherwise. */
export const ENDERS = {
  'stop a load': ['maker', 'admin'],
  "stop a load by Alluxio's route": ['maker', 'admin'],
  "stop an admin's publication": ['owner', 'admin'],
  'end a schedule': ['maker', 'admin'],
  'end a schedule in a published directory': ['owner', 'maker', 'admin'],
  'change a schedule': ['maker', 'admin'],
  'free a pin': ['maker', 'admin'],
  'free above a pin': ['maker', 'admin'],
  'free inside a pin': ['maker', 'admin'],
} as const;
