/** The frame around all pages: navigation, what this peer is, and what keeps the page from its data. */
import type { ComponentChildren, JSX } from 'preact';
import { ReadersPage } from './pages/readers.tsx';
import { useEffect, useRef } from 'preact/hooks';
import { ClusterPage } from './pages/cluster.tsx';
import { DataPage } from './pages/data.tsx';
import { LoadPage } from './pages/load.tsx';
import { LoadsPage } from './pages/loads.tsx';
import { NewLoadPage } from './pages/new-load.tsx';
import { TimePage } from './pages/time.tsx';
import { UsagePage } from './pages/usage.tsx';
import { UsersPage } from './pages/users.tsx';
import { Icon, type IconName } from './parts/icon.tsx';
import { LostLink } from './parts/lost-link.tsx';
import { SignedIn } from './parts/signed-in.tsx';
import { TokenDoor } from './parts/token-door.tsx';
import { entry, hasToken, useToken } from './state/api.ts';
import { link } from './state/book.ts';
import { useCell } from './state/cell.ts';
import { active } from './state/polled.ts';
import { useRights } from './state/rights.ts';
import { route, to, type Route } from './state/route.ts';

const PAGES: readonly { readonly path: string; readonly name: string; readonly icon: IconName }[] =
  [
    { path: '', name: 'Cluster', icon: 'ring' },
    { path: 'readers', name: 'Readers', icon: 'wait' },
    { path: 'loads', name: 'Loads', icon: 'load' },
    { path: 'data', name: 'Data', icon: 'folder' },
    { path: 'usage', name: 'Usage', icon: 'pin' },
    { path: 'users', name: 'Users', icon: 'user' },
    { path: 'time', name: 'Time', icon: 'time' },
  ];

export function App(): JSX.Element {
  const place = useCell(route);
  const { parts } = place;
  const isOpen = useCell(entry) === 'open';
  const isLost = useCell(link).lostSinceMs !== undefined;
  const { isAdmin } = useRights();
  const [first = ''] = parts;
  const main = useRef<HTMLElement>(null);
  const address = parts.join('/');
  useEffect(() => {
    document.title = `${isOpen ? titleOf(place) : 'Token'} · Ringload`;
    scrollTo(0, 0);
  }, [place, isOpen]);
  return (
    <>
      <a class="skip" href="#main" onClick={(event) => skipTo(event, main.current)}>
        To the content
      </a>
      <header class="shell">
        <a class="brand" href={to('')} aria-label="Ringload, start page">
          <Icon name="brand" />
          <span>Ringload</span>
        </a>
        <nav aria-label="Pages">
          {PAGES.filter(({ path }) => path !== 'users' || isAdmin).map((page) => (
            <a
              key={page.path}
              href={to(page.path)}
              aria-current={page.path === first ? 'page' : undefined}
            >
              <Icon name={page.icon} />
              <span>{page.name}</span>
              {page.path === 'loads' && isOpen && <RunningCount />}
            </a>
          ))}
        </nav>
        <div class="here">
          <span title="The peer that this page asks">{location.host}</span>
          {isOpen && <SignedIn />}
          {hasToken() && (
            <button
              type="button"
              class="quiet"
              onClick={() => {
                useToken('');
                location.reload();
              }}
            >
              Forget token
            </button>
          )}
        </div>
      </header>
      <main id="main" class={isLost ? 'is-lost' : ''} ref={main} tabIndex={-1}>
        {isOpen ? (
          <>
            <LostLink />
            <Page key={address} parts={parts} />
          </>
        ) : (
          <TokenDoor />
        )}
      </main>
    </>
  );
}

function titleOf({ parts: [name = '', id], values }: Route): string {
  if (name === 'loads' && id !== undefined) return id === 'new' ? 'New load' : `Load ${id}`;
  const page = PAGES.find(({ path }) => path === name)?.name ?? 'Cluster';
  return (name === 'data' && values.get('path')) || page;
}

function skipTo(event: Event, main: HTMLElement | null): void {
  event.preventDefault();
  main?.focus();
}

function RunningCount(): ComponentChildren {
  const count = useCell(active).value?.jobs.length ?? 0;
  return count > 0 && <span class="badge">{count}</span>;
}

function Page({ parts: [name, id] }: { readonly parts: readonly string[] }): JSX.Element {
  if (name === 'loads' && id === 'new') return <NewLoadPage />;
  if (name === 'loads' && id !== undefined) return <LoadPage id={id} />;
  if (name === 'loads') return <LoadsPage />;
  if (name === 'readers') return <ReadersPage />;
  if (name === 'data') return <DataPage />;
  if (name === 'usage') return <UsagePage />;
  if (name === 'users') return <UsersPage />;
  if (name === 'time') return <TimePage />;
  return <ClusterPage />;
}
