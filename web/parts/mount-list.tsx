/** All mounts: whether the peers reach their stores, and what is cached of them. */
import type { JSX } from 'preact';
import { formatSize, plural } from '../../src/cli/text/format.ts';
import type { MountView } from '../../src/contract/values.ts';
import { isAtOrBelow } from '../../src/stores/path.ts';
import { kindOf } from '../../src/stores/table.ts';
import { useCell } from '../state/cell.ts';
import { mounts, usage } from '../state/polled.ts';
import { to } from '../state/route.ts';
import { Icon } from './icon.tsx';
import { Problem } from './problem.tsx';
import { Waiting } from './waiting.tsx';

export function MountList(): JSX.Element {
  const { value, error } = useCell(mounts);
  return (
    <>
      <h1>Data</h1>
      {error && <Problem error={error} />}
      {!value && !error && <Waiting />}
      {value?.mounts.length === 0 && (
        <div class="card empty">
          <Icon name="folder" />
          <p>This cluster has no store yet. Add the bucket or prefix that the peers may read:</p>
          <code class="command">ringload mount add s3://bucket</code>
        </div>
      )}
      <ul class="mounts">
        {value?.mounts.map((mount) => (
          <MountCard key={mount.path} mount={mount} />
        ))}
      </ul>
    </>
  );
}

function MountCard({ mount }: { readonly mount: MountView }): JSX.Element {
  const { path, peers, writes } = mount;
  const rows = useCell(usage).value?.paths.filter((row) => isAtOrBelow(path, row.path)) ?? [];
  const cachedBytes = rows.reduce((sum, row) => sum + row.cachedBytes, 0);
  const away = peers.filter(({ reachable }) => reachable === false);
  const [endpoint] = new Set(peers.flatMap((peer) => peer.endpoint ?? []));
  const bucket = peers[0]?.bucket;
  return (
    <li>
      <a class="card mount" href={to('data', { path })}>
        <Icon name="folder" />
        <strong class="path">{path}</strong>
        <span class="soft">
          {kindOf(path)?.title}
          {endpoint !== undefined && `, at ${endpoint}`}
          {bucket !== undefined && `, bucket ${bucket} at the S3 port`}
          {writes === 'live' && ', live'}
        </span>
        {cachedBytes > 0 && (
          <span class="mount-figures">
            <b>{formatSize(cachedBytes)}</b> cached in all copies
          </span>
        )}
        {away.length > 0 && (
          <span class="is-bad">
            {plural(away.length, 'peer')} cannot use it: {away[0]?.reason}
          </span>
        )}
      </a>
    </li>
  );
}
