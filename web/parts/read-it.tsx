/** The addresses that readers need, as the variables that their clients take. */
import { shell } from '../../src/base/text/shell.ts';
import type { JSX } from 'preact';
import { loads, mounts } from '../state/polled.ts';
import { useRef, useState } from 'preact/hooks';
import {
  hubEndpointOf,
  isOfHub,
  restEndpointOf,
  servingMembers,
  WHOLE_HUB,
} from '../../src/cli/text/reader-addresses.ts';
import type { ClusterView, MemberView } from '../../src/contract/values.ts';
import { useCell } from '../state/cell.ts';
import { isSingleFile } from './loaded.tsx';

type Door = Pick<MemberView, 'address' | 'restEndpoint' | 's3Endpoint' | 's3Anonymous'>;

/** Clients learn the other members from any of these. */
const PEERS_MAX_COUNT = 3;

export function ReadIt({ view }: { readonly view: ClusterView }): JSX.Element | null {
  const mountPaths = useCell(mounts).value?.mounts.map(({ path }) => path) ?? [];
  const hasHub = mountPaths.some(isOfHub);
  const path =
    useCell(loads).value?.find((it) => it.state === 'SUCCEEDED' && !isSingleFile(it))?.paths[0] ??
    view.keptPaths?.[0]?.path ??
    mountPaths.find((it) => it !== WHOLE_HUB);
  // Programs on the host of a guest read from its copy.
  const members: readonly Door[] = view.guests?.some(({ self }) => self)
    ? view.guests.filter(({ self }) => self)
    : servingMembers(view);
  const [first] = members;
  if (!first) return null;
  const s3 = members.find(({ s3Endpoint }) => s3Endpoint !== undefined);
  const peers = members.slice(0, PEERS_MAX_COUNT).map(restEndpointOf).join(',');
  return (
    <section class="loaded" aria-labelledby="readers-title">
      <div class="section-head">
        <h2 id="readers-title">Read it</h2>
      </div>
      <ul class="card rows">
        {path !== undefined && (
          <>
            <Address
              clients="A training job"
              note="stays on one snapshot"
              text={shell`ringload run --cluster --peer ${peers} --load ${path} --mount data -- python train.py`}
            />
            <Address
              clients="Any program, by FUSE"
              text={shell`ringload fuse mount ${path} /mnt/data --peer ${peers}`}
            />
          </>
        )}
        {s3?.s3Endpoint !== undefined && (
          <Address
            clients="S3 clients"
            note={`path style, ${s3.s3Anonymous ? 'no signature needed' : 'with a key pair of the cluster'}`}
            text={shell`AWS_ENDPOINT_URL=${s3.s3Endpoint}`}
          />
        )}
        <Address clients="Python and ringload" text={shell`RINGLOAD_PEER=${peers}`} />
        {hasHub && (
          <Address
            clients="Hugging Face clients"
            text={shell`HF_ENDPOINT=${hubEndpointOf(first)}`}
          />
        )}
      </ul>
    </section>
  );
}

function Address({
  clients,
  note,
  text,
}: {
  readonly clients: string;
  readonly note?: string;
  readonly text: string;
}): JSX.Element {
  const code = useRef<HTMLElement>(null);
  const [label, setLabel] = useState('Copy');
  const copy = async (): Promise<void> => {
    try {
      await navigator.clipboard.writeText(text);
      setLabel('Copied');
    } catch {
      // Browsers give the clipboard only to pages from https or localhost.
      if (code.current) getSelection()?.selectAllChildren(code.current);
      setLabel('Press Ctrl+C');
    }
  };
  return (
    <li class="reader-row">
      <span>
        {clients}
        {note !== undefined && <small class="soft">{note}</small>}
      </span>
      <code class="command" ref={code}>
        {text}
      </code>
      <button
        type="button"
        class="quiet"
        aria-live="polite"
        onClick={() => void copy()}
        onBlur={() => {
          setLabel('Copy');
        }}
      >
        {label}
      </button>
    </li>
  );
}
