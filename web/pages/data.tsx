/** The mounts and what is cached of them, as a tree. */
import type { JSX } from 'preact';
import { DataFile } from '../parts/data-file.tsx';
import { DataTree } from '../parts/data-tree.tsx';
import { MountList } from '../parts/mount-list.tsx';
import { useCell } from '../state/cell.ts';
import { mounts } from '../state/polled.ts';
import { route, to } from '../state/route.ts';

export function DataPage(): JSX.Element {
  const { values, parts } = useCell(route);
  const path = values.get('path')?.replace(/(?<=[^:/])\/$/, '');
  if (!path) return <MountList />;
  return (
    <>
      <Crumbs path={path} />
      {parts[1] === 'file' ? (
        <DataFile key={path} path={path} />
      ) : (
        <DataTree key={path} path={path} />
      )}
    </>
  );
}

/** The directories above the path, up to its mount. */
function Crumbs({ path }: { readonly path: string }): JSX.Element {
  const known = useCell(mounts).value?.mounts ?? [];
  const mount = known
    .map((each) => each.path)
    .filter((each) => path === each || path.startsWith(`${each}/`))
    .sort((a, b) => a.length - b.length)[0];
  const names =
    mount === undefined
      ? []
      : path
          .slice(mount.length + 1)
          .split('/')
          .slice(0, -1);
  const above = mount === undefined || mount === path ? [] : [mount];
  for (const name of names) above.push(`${above.at(-1) ?? ''}/${name}`);
  return (
    <nav class="crumbs" aria-label="Directories above">
      <a href={to('data')}>Stores</a>
      {above.map((each, place) => (
        <a key={each} href={to('data', { path: each })}>
          {place === 0 ? each : each.slice(each.lastIndexOf('/') + 1)}
        </a>
      ))}
    </nav>
  );
}
