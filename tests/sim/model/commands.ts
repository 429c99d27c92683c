/** A run as the commands that a person would type, and the remedy of a finding as a step. */
import { shell } from '../../../src/base/text/shell.ts';
import { LOAD_FLAGS, OWN_LOAD_FLAGS } from '../../../src/cli/commands/loads/load-flags.ts';
import type { Finding } from './manual/reports.ts';
import { ABSENT, BUCKET, LOAD_WAIT, MARKER, sizeOf } from './manual/steps.ts';
import type { Load, Request, RuleChange, Run, Step } from './manual/steps.ts';

const FLAGS: Readonly<Record<string, { readonly flags: string }>> = {
  ...LOAD_FLAGS,
  ...OWN_LOAD_FLAGS,
  every: { flags: '--every' },
  index: { flags: '--index-file' },
};

export function groundOf({ hostCount, isVersioned }: Run): string {
  const peers = hostCount === 1 ? 'peer 0' : `peers 0 to ${hostCount - 1}`;
  return `# ${peers}, and ${BUCKET} ${isVersioned ? 'with' : 'without'} versioning`;
}

/** @param peers the numbers of those that respond */
export function commandOf(step: Step, peers: readonly number[]): string {
  const peerAt = (at: number): number | string => peers[at % peers.length] ?? '?';
  if ('by' in step) return `${requestOf(step)}   # as ${step.by}, at peer ${peerAt(step.at)}`;
  switch (step.kind) {
    case 'change':
      return Object.entries(step.contents)
        .map(
          ([path, content]) =>
            `aws s3 ${content === ABSENT ? 'rm' : `cp ${fileOf(content)}`} ${path} --endpoint-url "$STORE"`,
        )
        .join('\n');
    case 'outage':
      return `# the store goes away for ${step.seconds} s`;
    case 'stall':
      return `kill -STOP "$PEER${peerAt(step.at)}"   # for ${step.seconds} s`;
    case 'restart':
    case 'crash':
    case 'wipe': {
      const disk = step.kind === 'wipe' ? ' with an empty cache' : '';
      return `kill -${step.kind === 'restart' ? 'TERM' : 'KILL'} "$PEER${peerAt(step.at)}"   # it starts after ${step.seconds} s${disk}`;
    }
    case 'die':
      return `kill -KILL "$PEER${peerAt(step.at)}"${step.count > 1 ? ` "$PEER${peerAt(step.at + 1)}"` : ''}   # for good`;
    case 'join':
      return 'ringload serve --join "$RINGLOAD_PEER" &';
    case 'fill':
      return `for part in 0 1 2; do ringload load ${BUCKET}/large/$part${step.isDetached ? ' -d' : ''}; done   # more than the caches hold`;
    case 'wait':
      return `sleep ${step.seconds}`;
    case 'rest':
      return `ringload doctor   # at rest, with each awaited ${MARKER}${step.followsRemedies ? '; then its remedies' : ''}`;
  }
}

/** Undefined if the remedy is no command. */
export function remedyOf({ remedy = '', path = '' }: Finding): Request | undefined {
  const request = { by: 'admin', at: 0, path } as const;
  const load = (options: Load): Request => ({
    ...request,
    kind: 'load',
    load: options,
    isDetached: false,
  });
  const loaded = loadIn(remedy);
  const [, root, id] = /ringload snapshot remove (s3:\S+) ([\w-]+)/.exec(remedy) ?? [];
  // The others wait for the writer of the store.
  if (loaded) return (loaded['when'] ?? loaded.every) ? undefined : load(loaded);
  if (root && id)
    return { ...request, kind: 'remove', path: root, which: id.replace('--', ''), force: false };
  if (/ringload job unschedule/.test(remedy)) return { ...request, kind: 'unschedule' };
  if (/ringload cluster remove \S+ --force/.test(remedy))
    return { ...request, path: BUCKET, kind: 'forget' };
  return path && /^load (?:it|the path) again/.test(remedy) ? load({ path }) : undefined;
}

/** The fields of the first load that the text names. */
function loadIn(text: string): Load | undefined {
  const flag = / --([a-z-]+)(?: (?:'([^']*)'|([^\s,;-][^\s,;)]*)))?/gy;
  const [, named, rest = ''] = /ringload load((?: s3:[^\s,;)]+)+)(.*)/.exec(text) ?? [];
  const [path, ...others] = named?.trim().split(' ') ?? [];
  if (path === undefined) return undefined;
  const fields: Record<string, unknown> = {};
  for (const [, words = '', quoted, bare] of rest.matchAll(flag)) {
    const name = words
      .replace('regx', 'regex')
      .replace(/-(.)/g, (_, it: string) => it.toUpperCase());
    const value = quoted ?? bare ?? true;
    if (name.endsWith('clude')) fields[name] = [fields[name] ?? [], value].flat();
    else if (name.startsWith('modified'))
      fields[name] = String(value).includes('-') ? Date.parse(String(value)) : value;
    else fields[name] = name.endsWith('Size') ? Number(value) : value;
  }
  return others.length > 0 ? { ...fields, paths: [path, ...others] } : { ...fields, path };
}

function fileOf(content: number): string {
  return `v${content}-${sizeOf(content)}B`;
}

function requestOf(request: Request): string {
  const { path } = request;
  const flag = (name: string, isOn: boolean): string => (isOn ? ` --${name}` : '');
  switch (request.kind) {
    case 'load':
      return `ringload load ${argumentsOf(request.load)}${request.isDetached ? ' -d' : ` --max-wait ${LOAD_WAIT}`}`;
    case 'stop':
    case 'retry':
    case 'unschedule':
    case 'verify':
      return `ringload job ${request.kind} ${path}${flag('repair', request.kind === 'verify')}`;
    case 'read':
      return request.isUnlisted
        ? `# each file of ${path} is read by its name at every peer`
        : `ringload get -r ${path} .`;
    case 'rollback':
      return `ringload snapshot rollback ${path}${request.which ? ` "$${request.which}"` : ''}`;
    case 'remove':
      return `ringload snapshot remove ${path} ${request.which === 'all' ? '--all' : `"$${request.which}"`}${flag('force', request.force)}`;
    case 'hold':
      return `ringload fuse mount ${path} mnt --snapshot "$${request.which}"`;
    case 'release':
      return `ringload fuse unmount mnt   # of the ${request.which} snapshot of ${path}`;
    case 'startJob':
      return `ringload run --cluster --job train --load ${path} -- sleep infinity &`;
    case 'endJob':
      return `# the command of job train exits with ${request.hasSucceeded ? 0 : 1}`;
    case 'forgetJob':
      return 'ringload snapshot forget-job train';
    case 'tag':
      return `ringload snapshot tag ${path} ${request.name} "$${request.which}"`;
    case 'import':
      return `[ -f lock ] || ringload snapshot export ${path} >lock; ringload snapshot remove ${path} "$(ringload load ${path} --from lock)"`;
    case 'rebuild':
      return `ringload load ${path} --from lock-of-the-bucket`;
    case 'stage':
      return `ringload load ${path} --snapshot --tag next --stage; ringload load ${path} --snapshot; ${request.isPromoted ? `ringload snapshot promote ${path} next; ` : ''}ringload snapshot untag ${path} next`;
    case 'untag':
      return `ringload snapshot untag ${path} ${request.name}`;
    case 'handOver':
      return `ringload snapshot hand-over ${path} ${request.to}`;
    case 'free':
      return `ringload cache free ${path}${flag('even-pinned', request.evenPinned)}`;
    case 'rule':
      return ruleOf(path, request.change);
    case 'apply': {
      const setup = JSON.stringify({
        rules: [{ path, ...request.rule }],
        schedules: [request.load],
      });
      return `echo ${shell`${setup}`} | ringload cluster apply -${flag('prune', request.prune)}`;
    }
    case 'put':
      return `aws s3 cp ${fileOf(request.content)} ${path}${request.inParts ? '   # in parts' : ''}`;
    case 'delete':
      return request.ifMatch
        ? `aws s3api delete-object --bucket b --key ${path.slice(BUCKET.length + 1)} --if-match "$etag_in_store"`
        : `aws s3 rm ${path}`;
    case 'copy':
    case 'move':
      return `aws s3 ${request.kind === 'copy' ? 'cp' : 'mv'} ${request.source} ${path}${flag('metadata-directive REPLACE', request.source === path)}`;
    case 'download':
      return `aws s3 mv ${path} .`;
    case 'rename':
      return `mv ${request.source} ${path}`.replaceAll(BUCKET, 'mnt');
    case 'transfer':
      return 'ringload cluster transfer "$next_peer"';
    case 'drain':
      return 'ringload cluster remove "$next_peer"';
    case 'forget':
      return 'ringload cluster remove "$dead_peer" --force';
    case 'placement':
      return `ringload cluster placement ${request.placement}`;
    case 'mount':
      return `ringload mount set ${BUCKET} freshness=${request.freshness ?? ''}`;
    case 'switch':
      return `ringload mount set ${BUCKET} writes=${request.writes}${flag('force', request.force)}`;
    case 'remount':
      return `ringload mount remove ${BUCKET} && ringload mount add ${BUCKET} --force`;
  }
}

function argumentsOf({ path, paths = [], ...options }: Load): string {
  const flags = Object.entries(options).map(([field, value]) => {
    const [name] = FLAGS[field]!.flags.split(' ');
    if (field === 'skipIfExists' && !value) return '--reload';
    if (typeof value === 'boolean') return name;
    const text =
      field.startsWith('modified') && typeof value === 'number'
        ? new Date(value).toISOString()
        : String(value);
    return `${name}${field === 'fit' ? '=' : ' '}${shell`${text}`}`;
  });
  return [path ?? [], paths, flags].flat().join(' ');
}

function ruleOf(path: string, { pinned, keep, ...fields }: RuleChange): string {
  if (pinned !== undefined) return `ringload cache ${pinned ? 'pin' : 'unpin'} ${path}`;
  if (keep)
    return `curl --json '${JSON.stringify({ path, keep })}' "$RINGLOAD_PEER/v1/cache/rules"`;
  const flags = Object.entries(fields).map(([name, value]) => `--${name} ${value ?? 'none'}`);
  return `ringload cache rule ${path} ${flags.join(' ')}`;
}
