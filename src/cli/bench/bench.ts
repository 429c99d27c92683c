/**
 * `bench`: the peers measure the store, their disks and their links. Then this host measures its reads.
 *
 * It reads from the own caches of up to three peers over HTTP, and from a mount with `O_DIRECT`, so that
 * the page cache serves none of the reads. At a guest, it reads only the files that the guest has. For a
 * `file://` store on a FUSE file system, the note `page cache` can be wrong.
 */
import { shell } from '../../base/text/shell.ts';
import { errorText, invalidArgument, RingloadError, toRingloadError } from '../../base/errors.ts';
import { peerEndpoint } from '../../base/net/endpoint.ts';
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import { MIB } from '../../base/units.ts';
import type { RingloadClient } from '../../client/client.ts';
import type { Reads } from '../../client/readers/reader-thread.ts';
import { Readers, type ReadStep } from '../../client/readers/readers.ts';
import { entityTagOf } from '../../contract/conditions.ts';
import {
  BENCH_STEP_COUNT,
  isFromMemory,
  type BenchFigure,
  type BenchReport,
} from '../../contract/schemas/bench.ts';
import { canonicalLoadPath } from '../../load/job/spec/canonical-path.ts';
import { isAtOrBelow } from '../../stores/path.ts';
import { parseTimeoutMs, type CliContext, type ClusterAccess } from '../context.ts';
import type { CommandInput } from '../input.ts';
import { printable } from '../text/format.ts';
import { benchLines, planText } from './bench-text.ts';
import { limitOf, type Row } from './limit.ts';
import { findingLines, urgentFindings } from '../findings.ts';

const UNLOADED = 'the caches lack the files, and these reads need some that are loaded';

type Mount = Awaited<ReturnType<typeof mountAt>>;

/** Exit code 1 if a measurement has failed. */
export async function runBench(context: CliContext, input: CommandInput): Promise<number> {
  const path = canonicalLoadPath(input.argument(0));
  const [time = '1m', size, directory] = [
    input.text('time'),
    input.bytes('size'),
    input.text('mount'),
  ];
  const timeMs = Math.round(parseTimeoutMs('--time', time));
  if (timeMs < 1000 || timeMs > 600_000)
    throw invalidArgument(`--time must be from 1s to 10m, not '${time}'`);
  if (size !== undefined && size < MIB)
    throw invalidArgument(`--size must be at least 1MiB, not '${input.text('size') ?? ''}'`);
  const mount = directory === undefined ? undefined : await mountAt(directory, path);
  const client = await context.connect();
  // Before the run, whose own reads would be among them.
  const findings = await urgentFindings(client);
  const reads = new ReadRows(context, client, timeMs / BENCH_STEP_COUNT);
  let said = '';
  const say = (text: string): void => {
    if (text !== said) context.terminal.message(printable(`ringload: ${(said = text)}`));
  };
  const request = { path, timeMs: String(timeMs), sizeBytes: size?.toString(), holds: 'true' };
  const report = await client.bench
    .run(request, async (event) => {
      if ('plan' in event) say(planText(event.plan, timeMs));
      if ('step' in event) say(`measuring the ${event.step}`);
      if (!('report' in event)) return;
      say('measuring the reads');
      await reads.measure(event.report, mount);
    })
    .catch((thrown: unknown) => {
      if (toRingloadError(thrown).code !== 'not_found') throw thrown;
      throw new RingloadError(
        'peer_refused',
        'the release of this peer has no bench: name a newer one with --peer',
      );
    });
  const rows = [...report.rows, ...reads.rows].filter(({ figures }) => figures.length > 0);
  const failures = [...report.failures, ...reads.failures];
  const { plan, fetchedBytes, notes } = report;
  const result = {
    path,
    plan,
    fetchedBytes,
    rows,
    notes,
    failures,
    findings,
    limit: limitOf(rows),
  };
  await context.print(result, () => [
    ...findingLines(findings, context.peerFlag),
    ...benchLines(result),
  ]);
  return failures.length > 0 ? 1 : 0;
}

async function mountAt(directory: string, path: string) {
  const { mountpointOf, notMounted, statusOfFuseMounts } = await import('../../fuse/control.ts');
  const [mount] = await statusOfFuseMounts(mountpointOf(directory));
  if (!mount) throw notMounted(directory);
  if (mount.state !== 'connected')
    throw new RingloadError(
      'conflict',
      `the mount at ${directory} is ${mount.state}: see ringload fuse status`,
    );
  if (!isAtOrBelow(mount.path, path))
    throw invalidArgument(`--mount ${directory} shows ${mount.path}, and ${path} is not in it`);
  return mount;
}

/** The rows of reads. Only cached ranges are read, so nothing is fetched or evicted. */
class ReadRows {
  readonly rows: (Row & { figures: BenchFigure[] })[] = (
    ['http1', 'http32', 'mount1', 'mount32'] as const
  ).map((part) => ({ part, figures: [] }));
  readonly failures: string[] = [];
  readonly #readers = new Readers();
  readonly #context: CliContext;
  readonly #client: RingloadClient;
  readonly #ms: number;

  constructor(context: CliContext, client: RingloadClient, stepMs: number) {
    this.#context = context;
    this.#client = client;
    this.#ms = Math.ceil(stepMs / 2);
  }

  async measure(report: BenchReport, mount: Mount | undefined): Promise<void> {
    const access = await this.#context.access();
    try {
      if (report.cached.length === 0) this.failures.push(`reads by HTTP: ${UNLOADED}`);
      for (const holder of report.cached) {
        const watch = () => this.#client.bench.use(this.#ms, holder.peerId);
        await this.#add('http', holder.address, { reads: httpReads(holder, access), watch });
      }
      if (mount) await this.#measureMount(report, mount);
    } finally {
      this.#readers.close();
    }
  }

  async #measureMount(
    { loaded, guest: asked }: BenchReport,
    { path: root, mountpoint, peers, daemonPid }: Mount,
  ): Promise<void> {
    const { guests = [] } = await this.#client.cluster();
    const guest = guests.find((it) =>
      peers.some(({ address, isLocal }) => isLocal && address === it.address),
    );
    // In the order of a listing, the mount would read further files ahead.
    const files = loaded
      .map(({ path, offset, length }) => ({
        path: mountpoint + path.slice(root.length),
        offset,
        length,
      }))
      .sort((a, b) => compareUtf8(b.path, a.path));
    if (guest && guest.address !== asked)
      this.failures.push(
        `${mountpoint}: it reads through a guest, so use ${shell`--peer ${guest.address}`}`,
      );
    else if (files.length === 0)
      this.failures.push(
        `${mountpoint}: ${asked === undefined ? UNLOADED : `the guest ${asked} lacks the files: read them once`}`,
      );
    else
      await this.#add('mount', mountpoint, {
        reads: { files },
        pid: daemonPid,
        watch: () => this.#client.bench.use(this.#ms),
      });
  }

  async #add(
    way: 'http' | 'mount',
    host: string,
    step: Pick<ReadStep, 'reads' | 'watch' | 'pid'>,
  ): Promise<void> {
    const signal = this.#context.interrupt();
    try {
      for (const readerCount of [1, 32]) {
        const rates = await this.#readers.measure({ readerCount, ms: this.#ms, signal, ...step });
        this.rows
          .find(({ part }) => part === `${way}${readerCount}`)
          ?.figures.push({
            host,
            value: rates.bytesPerSecond,
            isFromMemory: isFromMemory(rates, rates.bytes),
            ...(rates.busyShare !== undefined && { busyShare: rates.busyShare }),
          });
      }
    } catch (thrown) {
      signal.throwIfAborted();
      this.failures.push(`${host}: reads from this host: ${errorText(thrown)}`);
    }
  }
}

function httpReads(
  { address, pieces }: BenchReport['cached'][number],
  { peers, token, caFile }: ClusterAccess,
): Reads {
  const plain = peerEndpoint(`http://${address}`, undefined);
  const tls = { serverName: plain.address, authorityFiles: caFile === undefined ? [] : [caFile] };
  const heads = pieces.map((piece) =>
    [
      `GET /v1/files/content?path=${encodeURIComponent(piece.path)} HTTP/1.1`,
      `Host: ${address}`,
      `Range: bytes=${piece.offset}-${piece.offset + piece.length - 1}`,
      `If-Match: ${entityTagOf(piece)}`,
      ...(token === undefined ? [] : [`Authorization: Bearer ${token}`]),
      '\r\n',
    ].join('\r\n'),
  );
  return { endpoint: peers[0]?.startsWith('https:') ? { tls, ...plain } : plain, heads };
}
