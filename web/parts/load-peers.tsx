/** What each peer has done for a load. */
import type { JSX } from 'preact';
import { formatCount, formatSize } from '../../src/cli/text/format.ts';
import { isActive, type JobStatus } from '../../src/load/job/report/job-status.ts';
import { useCell } from '../state/cell.ts';
import { cluster } from '../state/polled.ts';
import { Bar } from './bar.tsx';
import { hueOf } from './hue.ts';

export function LoadPeers({ job }: { readonly job: JobStatus }): JSX.Element | null {
  const { peers } = job;
  const members = useCell(cluster).value?.members ?? peers.map(({ peerId: id }) => ({ id }));
  if (peers.length === 0) return null;
  const hasLimits = peers.some(({ bottleneck }) => bottleneck !== undefined);
  const most = Math.max(1, ...peers.map(({ storedBytes }) => storedBytes));
  return (
    <section aria-labelledby="peers-title">
      <h2 id="peers-title">Peers</h2>
      <div class="card table-frame" tabIndex={0} role="region" aria-labelledby="peers-title">
        <table>
          <thead>
            <tr>
              <th scope="col">Peer</th>
              <th scope="col" colSpan={2}>
                Stored
              </th>
              <th scope="col" class="number">
                From the store
              </th>
              <th scope="col" class="number">
                From peers
              </th>
              {isActive(job.state) && (
                <th scope="col" class="number">
                  Under way
                </th>
              )}
              {hasLimits && <th scope="col">Limited by</th>}
            </tr>
          </thead>
          <tbody>
            {peers.map((peer) => (
              <tr key={peer.peerId} style={{ '--hue': hueOf(peer.peerId, members) }}>
                <th scope="row">
                  <span class="chip" aria-hidden="true" /> {peer.address}
                </th>
                <td class="bar-cell">
                  <Bar
                    label={`Stored by ${peer.address}`}
                    parts={[{ share: peer.storedBytes / most, kind: 'is-peer' }]}
                  />
                </td>
                <td class="number">{formatSize(peer.storedBytes)}</td>
                <td class="number">{formatSize(peer.ufsBytes)}</td>
                <td class="number">{formatSize(peer.copiedBytes)}</td>
                {isActive(job.state) && (
                  <td class="number">{formatCount(peer.inflightTaskCount)}</td>
                )}
                {hasLimits && <td>{peer.bottleneck ?? '–'}</td>}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </section>
  );
}
