/** The snapshots that a directory is in, newest first, with their tags and users, and what has changed. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { formatSize, plural } from '../../src/cli/text/format.ts';
import { ask, query } from '../state/api.ts';
import { useRights } from '../state/rights.ts';
import { useAnswer, useDeed } from '../state/use-answer.ts';
import { ago } from '../words/time.ts';
import { Icon } from './icon.tsx';
import { Problem } from './problem.tsx';
import { SnapshotChanges } from './snapshot-changes.tsx';
import { TagForm } from './tag-form.tsx';
import { tagText } from '../../src/cli/text/tags.ts';
import { isPrincipal } from '../../src/cluster/state/shares.ts';
import { livePathOf } from '../../src/base/model/snapshots/snapshot-path.ts';
import type { SnapshotStatus } from '../../src/contract/values.ts';

const HOLDER_MAX_COUNT = 5;

export function Snapshots({ path }: { readonly path: string }): JSX.Element | null {
  const address = `v1/snapshots${query({ path })}`;
  const { value } = useAnswer<{ readonly snapshots: readonly SnapshotStatus[] }>(address);
  const rights = useRights();
  const { run, isBusy, error } = useDeed();
  const [shown, setShown] = useState<SnapshotStatus | undefined>(undefined);
  const [first] = value?.snapshots ?? [];
  if (!value || !first) return null;
  const { root, owner } = first;
  const all = value.snapshots.filter((each) => each.root === root);
  const mayShow = ({ staged }: SnapshotStatus): boolean =>
    rights.actsFor(owner, root) && (staged ?? all.some(({ current }) => current));
  const show = ({ id, staged }: SnapshotStatus): void => {
    const effect = staged
      ? 'Running jobs keep their snapshot, and a rollback undoes it.'
      : 'A running load of it stops, and its schedule pauses.';
    if (!confirm(`Show snapshot ${id} to all readers of ${root}? ${effect}`)) return;
    run(async () => {
      const body = { path: root, id };
      const route = `v1/snapshots/${staged ? 'promote' : 'rollback'}`;
      setShown(await ask<SnapshotStatus>(route, { method: 'POST', body }));
    });
  };
  return (
    <section aria-labelledby="snapshots-title">
      <h2 id="snapshots-title">Snapshots{root !== path && ` of ${root}`}</h2>
      {isPrincipal(owner) && (
        <p class="soft">Only {owner} or an admin publishes them, and rolls them back.</p>
      )}
      <ul class="card rows">
        {all.toReversed().map((each) => (
          <Row
            key={each.id}
            snapshot={each}
            isBusy={isBusy}
            onShow={mayShow(each) ? () => show(each) : undefined}
          />
        ))}
      </ul>
      {shown?.warning && all.some(({ id, current }) => current && id === shown.id) && (
        <div class="banner warn" role="status">
          <Icon name="bad" />
          <p class="words">{shown.warning}</p>
        </div>
      )}
      {error && <Problem error={error} />}
      {rights.mayLoad(root) && <TagForm root={root} all={all} />}
      {all.length > 1 && <SnapshotChanges path={livePathOf(path)} all={all} />}
    </section>
  );
}

interface RowProps {
  readonly snapshot: SnapshotStatus;
  readonly isBusy: boolean;
  /** Makes it the current one. Undefined: the caller cannot. */
  readonly onShow: (() => void) | undefined;
}

function Row({ snapshot, isBusy, onShow }: RowProps): JSX.Element {
  const { id, current, staged, createdAtMs, fileCount, bytes, madeBy, holders } = snapshot;
  const { tags = [], formerTags = [], pinned, path } = snapshot;
  return (
    <li class="snapshot-row">
      <span class="snapshot-name">
        <span class="path" title={path}>
          {id}
        </span>
        {tags.map((tag) => (
          <span key={tag.name} class="tag strong" title={`a tag of ${tag.by}`}>
            {tagText(tag)}
          </span>
        ))}
        {formerTags.map((tag) => (
          <span key={tag.name} class="tag" title="the tag keeps it until it moves again">
            was {tagText(tag)}
          </span>
        ))}
        {staged && <span class="tag">staged</span>}
        {pinned && <span class="tag">pinned</span>}
      </span>
      <span class="soft" title={new Date(createdAtMs).toLocaleString()}>
        {ago(createdAtMs)}, {plural(fileCount, 'file')}, {formatSize(bytes)}
        {isPrincipal(madeBy) && `, by ${madeBy}`}
      </span>
      {current ? (
        <span class="is-good snapshot-current">current</span>
      ) : onShow ? (
        <button type="button" disabled={isBusy} onClick={onShow}>
          {staged ? 'Promote it' : 'Roll back to it'}
        </button>
      ) : (
        <span class="snapshot-current" />
      )}
      {holders.length > 0 && (
        <span class="snapshot-holders soft">held by {holdersText(holders)}</span>
      )}
    </li>
  );
}

function holdersText(holders: SnapshotStatus['holders']): string {
  const names = holders
    .slice(0, HOLDER_MAX_COUNT)
    .map(({ name, by }) => (isPrincipal(by) ? `${name} of ${by}` : name));
  const rest = holders.length - names.length;
  return names.join(', ') + (rest > 0 ? ` and ${rest} more` : '');
}
