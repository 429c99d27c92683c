/** Answers with the log, metrics, settings and state of any peer, without secrets. */
import { cpus, loadavg, release, totalmem } from 'node:os';
import { RingloadError } from '../base/errors.ts';
import type { CacheUsage } from '../cache/segment-store.ts';
import type { LoadedConfig } from '../config/load.ts';
import type { PeerReport, SupportService } from '../http/services.ts';
import type { Metrics } from '../obs/metrics.ts';
import { withoutSecrets } from '../obs/redact.ts';
import type { ClusterParts } from '../member/cluster-parts.ts';

export interface SupportOptions extends Pick<
  ClusterParts,
  'self' | 'network' | 'calls' | 'state' | 'consensus'
> {
  readonly loaded: Pick<LoadedConfig, 'describeOrigins'>;
  readonly metrics: Pick<Metrics, 'render'>;
  readonly usage: () => CacheUsage;
  readonly version: string;
  /** The last lines of the log; undefined if none are kept. */
  readonly recentLog: (() => string) | undefined;
  /** What must not leave this peer. */
  readonly secrets: () => Promise<readonly string[]>;
}

export class NodeSupportService implements SupportService {
  readonly #options: SupportOptions;

  constructor(options: SupportOptions) {
    this.#options = options;
    options.calls.supportFiles.handle(() => this.#own());
  }

  async report(peer = this.#options.self): Promise<PeerReport> {
    const { calls, state } = this.#options;
    const member = state.current.members.get(peer);
    if (!member) throw new RingloadError('not_found', `no member has the id ${peer}`);
    const files = await calls.supportFiles.ask(peer, null);
    return { peerId: peer, address: member.address, files };
  }

  async #own(): Promise<PeerReport['files']> {
    const { metrics, recentLog, secrets } = this.#options;
    const texts = {
      'log.txt': recentLog?.() ?? '',
      'metrics.txt': await metrics.render(),
      'settings.txt': this.#settings(),
      'state.json': `${JSON.stringify(this.#state(), null, 2)}\n`,
    };
    const hidden = await secrets();
    return Object.entries(texts).map(([name, text]) => ({
      name,
      text: withoutSecrets(text, hidden),
    }));
  }

  #settings(): string {
    const lines = this.#options.loaded
      .describeOrigins()
      .map(({ key, value, origin }) => `${key} = ${value} (${origin})\n`);
    return lines.join('');
  }

  #state(): object {
    const { version, consensus, network, usage } = this.#options;
    const { matchIndex, ...raft } = consensus.status();
    return {
      version,
      node: process.version,
      system: `${process.platform} ${process.arch} ${release()}`,
      uptimeSeconds: Math.floor(process.uptime()),
      processors: cpus().length,
      loadAverages: loadavg(),
      totalMemoryBytes: totalmem(),
      memory: process.memoryUsage(),
      raft: { ...raft, matchIndex: Object.fromEntries(matchIndex) },
      links: network.links(),
      cache: usage(),
    };
  }
}
