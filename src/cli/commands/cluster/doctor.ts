/**
 * `doctor` gathers the checks of all peers and those from this machine. `support` packs them into one
 * file with all else that helps to find a fault, without secrets.
 */
import { rm, writeFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import { forEachAtOnce } from '../../../base/limits/work-limit.ts';
import { formatSize } from '../../../base/units.ts';
import type { CheckResult, ClusterChecks, ClusterView } from '../../../contract/values.ts';
import type { RingloadClient } from '../../../client/client.ts';
import type { CliContext } from '../../context.ts';
import { formatDuration, plural, printable, systemWords } from '../../text/format.ts';
import { TAR } from '../../../contract/batch-formats.ts';
import type { CommandInput } from '../../input.ts';
import { ok } from '../../../findings/check.ts';
import { checkClock } from '../../../findings/cluster-checks.ts';
import { findingsOf, probedOf, type Finding } from '../../../findings/findings.ts';
import { findingCountsText, findingLines, HERE, workOf } from '../../findings.ts';

/** Peers that are tried at the same time. */
const TURN_COUNT = 16;

/**
 * What is wrong comes first.
 * @throws unauthenticated, forbidden, and other errors of a peer that responds
 */
async function gatherChecks(client: RingloadClient): Promise<readonly Finding[]> {
  let view: ClusterView;
  try {
    view = await client.cluster();
  } catch (thrown) {
    return [silence(toRingloadError(thrown))];
  }
  const [[checks, offsetMs], ways, work] = await Promise.all([
    // The clock is read when the response arrives: a peer that is slow to reach must not count.
    client.doctor().then((reported) => [reported, Date.now() - reported.atMs] as const),
    waysFromHere(client, view),
    workOf(client, view),
  ]);
  const [clock = ok('clock', 'the clock of this machine is that of the peers')] = checkClock(
    'this machine',
    offsetMs,
  );
  const probed = [...ways, at(HERE, clock), ...probedOf(checks), ...unansweredOf(checks, view)];
  return findingsOf({ ...work, probed });
}

function at(place: string, check: CheckResult): Finding {
  return { ...check, at: [place] };
}

function silence(error: RingloadError): Finding {
  if (error.code !== 'peer_unreachable' && error.code !== 'deadline_exceeded') throw error;
  const remedy = 'name a peer that runs with --peer, or start one with ringload serve';
  return at(HERE, { level: 'wrong', subject: 'network', text: error.message, remedy });
}

async function waysFromHere(
  client: RingloadClient,
  { members }: ClusterView,
): Promise<readonly Finding[]> {
  const failed: Finding[] = [];
  let slowestMs = 0;
  // The peers report a member that they cannot reach either.
  const running = members.filter(({ reachable }) => reachable !== false);
  await forEachAtOnce(running, TURN_COUNT, async ({ address }) => {
    try {
      slowestMs = Math.max(slowestMs, await client.reach(address));
    } catch (thrown) {
      const text = `this machine cannot reach peer ${toRingloadError(thrown).message}`;
      const remedy = 'open its REST port for clients, or leave this peer out of --peer';
      failed.push(at(HERE, { level: 'note', subject: 'network', text, remedy }));
    }
  });
  if (failed.length > 0) return failed;
  const which = running.length < members.length ? 'the peers that run' : 'every peer';
  const text = `this machine reaches ${which}, within ${formatDuration(slowestMs)}`;
  return [at(HERE, { level: 'ok', subject: 'network', text })];
}

/** The peers report a member that is down or unreachable. */
function unansweredOf({ unanswered }: ClusterChecks, { members }: ClusterView): Finding[] {
  return members.flatMap(({ id, address, state, reachable, version }) => {
    if (!unanswered.includes(id) || state !== 'up' || reachable === false) return [];
    const [text, remedy] =
      version === undefined
        ? ['it is busy, or its version is older', 'see its log, or upgrade it']
        : ['it is busy', 'see its log, and the load of its host'];
    const reported = `did not check itself in time: ${text}`;
    return [at(address, { level: 'note', subject: 'version', text: reported, remedy })];
  });
}

/** Exit code 0 when nothing is wrong, else 1. */
export async function runDoctor(context: CliContext): Promise<number> {
  const client = await context.connect();
  const checks = await gatherChecks(client);
  const found = checks.filter(({ level }) => level !== 'ok');
  const passed = `${plural(checks.length - found.length, 'check has', 'checks have')} passed`;
  const more = context.hasDetails ? '' : ' (--details lists them)';
  context.terminal.message(`found ${findingCountsText(found)}; ${passed}${more}`);
  const shown = context.hasDetails ? checks : found;
  await context.print({ checks }, () => findingLines(shown, context.peerFlag));
  return checks.some(({ level }) => level === 'wrong') ? 1 : 0;
}

/** Responses of the cluster, by the names that their files get. */
const DOCUMENTS: Readonly<Record<string, string>> = {
  'cluster.json': '/v1/cluster',
  'jobs.json': '/v1/jobs',
  'mounts.json': '/v1/mounts',
  'rules.json': '/v1/cache/rules',
  'audit.json': '/v1/cluster/audit',
  'history.json': '/v1/history',
};

/** Exit code 0 also if a part is missing: the file `missing.txt` tells why. */
export async function runSupport(context: CliContext, input: CommandInput): Promise<number> {
  const name = `ringload-support-${new Date().toISOString().slice(0, 19).replaceAll(':', '-')}`;
  const file = input.args[0] ?? `${name}.tar.gz`;
  const pack = new Pack();
  const client = await context.connect();
  await gather(client, pack);
  const bytes = await promisify(gzip)(pack.archive(name));
  await write(file, bytes);
  const { missing } = pack;
  await context.print({ file, sizeBytes: bytes.length, missing }, () => [
    `wrote ${printable(file)}, ${formatSize(bytes.length)}`,
  ]);
  if (missing.length > 0) {
    const parts = plural(missing.length, 'part');
    context.terminal.message(`ringload: ${parts} missing, see missing.txt in the file`);
  }
  return 0;
}

class Pack {
  readonly missing: string[] = [];
  readonly #files = new Map<string, string>();

  add(name: string, text: string): void {
    this.#files.set(name, text);
  }

  /** Adds what `work` gives, or the reason why it gives nothing. */
  async try<T>(name: string, work: () => Promise<T>): Promise<T | undefined> {
    try {
      return await work();
    } catch (thrown) {
      const error = toRingloadError(thrown);
      if (error.code === 'cancelled') throw error;
      this.missing.push(`${name}: ${error.message}`);
      return undefined;
    }
  }

  /** @param folder that contains all files */
  archive(folder: string): Buffer {
    if (this.missing.length > 0) this.add('missing.txt', `${this.missing.join('\n')}\n`);
    const mtimeMs = Date.now();
    const parts = [...this.#files].flatMap(([name, text]) => {
      const body = Buffer.from(text);
      const entry = { name: `${folder}/${name}`, length: body.length, mtimeMs, version: '' };
      const head = TAR.head(entry);
      return [head, body, Buffer.alloc(TAR.padding(body.length))];
    });
    return Buffer.concat([...parts, TAR.end]);
  }
}

/** @throws peer_unreachable, unauthenticated, forbidden … if no peer responds as it should */
async function gather(client: RingloadClient, pack: Pack): Promise<void> {
  const view = await client.cluster();
  await addChecks(client, pack);
  for (const [name, target] of Object.entries(DOCUMENTS)) {
    const response = await pack.try(name, () => client.document(target));
    if (response !== undefined) pack.add(name, jsonText(response));
  }
  await addPeers(client, view, pack);
}

async function addChecks(client: RingloadClient, pack: Pack): Promise<void> {
  const checks = await pack.try('doctor', () => gatherChecks(client));
  if (!checks) return;
  pack.add('doctor.txt', `${findingLines(checks).join('\n')}\n`);
  pack.add('doctor.json', jsonText(checks));
}

/** One after the other: their logs may be large. */
async function addPeers(
  client: RingloadClient,
  { members }: ClusterView,
  pack: Pack,
): Promise<void> {
  for (const { id, address } of members) {
    const folder = `peers/${address.replace(/[^\w.-]/g, '_')}-${id.slice(0, 8)}`;
    const report = await pack.try(folder, () => client.support(id));
    for (const { name, text } of report?.files ?? []) {
      pack.add(`${folder}/${name.replace(/[^\w.-]/g, '_')}`, text);
    }
  }
}

function jsonText(value: unknown): string {
  return `${JSON.stringify(value, null, 2)}\n`;
}

/** Only its owner may read the file: it names paths, addresses and people. */
async function write(file: string, bytes: Buffer): Promise<void> {
  let isCreated = false;
  try {
    await writeFile(file, '', { flag: 'wx', mode: 0o600 });
    isCreated = true;
    await writeFile(file, bytes, { flush: true });
  } catch (error) {
    if (isCreated) await rm(file, { force: true });
    const message = `write ${file}: ${systemWords(error)}`;
    throw new RingloadError('conflict', message, { cause: error });
  }
}
