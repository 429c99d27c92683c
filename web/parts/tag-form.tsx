/** Gives a snapshot a tag, moves a tag, or gives it a place. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { SnapshotStatus } from '../../src/contract/values.ts';
import { ask } from '../state/api.ts';
import { useDeed } from '../state/use-answer.ts';
import { useLabels } from '../state/labels.ts';
import { snapshotText } from '../words/snapshots.ts';
import { Problem } from './problem.tsx';

/** No label has this form. */
const NOWHERE = 'nowhere';

export function TagForm({
  root,
  all,
}: {
  readonly root: string;
  readonly all: readonly SnapshotStatus[];
}): JSX.Element {
  const [wish, setWish] = useState({ tag: '', id: '', on: '' });
  const { run, isBusy, error } = useDeed();
  const labels = useLabels();
  const tag = wish.tag.trim();
  const tagged = all.find(({ tags = [] }) => tags.some(({ name }) => name === tag));
  const chosen = all.find(({ id }) => id === wish.id);
  const { id } = chosen ?? tagged ?? all.find(({ current }) => current) ?? all.at(-1) ?? {};
  const move = tagged !== undefined && tagged.id !== id;
  const set = (name: keyof typeof wish) => (event: { readonly currentTarget: { value: string } }) =>
    setWish({ ...wish, [name]: event.currentTarget.value });
  const submit = (event: Event): void => {
    event.preventDefault();
    if (move && !confirm(`Move the tag ${tag} from snapshot ${tagged.id} to ${id}?`)) return;
    const on = wish.on !== '' && { on: wish.on === NOWHERE ? [] : [wish.on] };
    run(async () => {
      await ask('v1/snapshots/tag', { method: 'POST', body: { path: root, tag, id, move, ...on } });
      setWish({ tag: '', id: '', on: '' });
    });
  };
  return (
    <form class="card snapshot-changes" aria-label="Tag a snapshot" onSubmit={submit}>
      <div class="pair">
        <label>
          Tag
          <input value={wish.tag} onInput={set('tag')} placeholder="prod" required />
        </label>
        <label>
          Snapshot
          <select value={id} onInput={set('id')}>
            {all.toReversed().map((each) => (
              <option key={each.id} value={each.id}>
                {snapshotText(each)}
              </option>
            ))}
          </select>
        </label>
        {labels.length > 0 && (
          <label>
            Place
            <select value={wish.on} onInput={set('on')}>
              <option value="">{tagged ? 'as it is' : 'none'}</option>
              {tagged && <option value={NOWHERE}>none</option>}
              {labels.map((label) => (
                <option key={label} value={label}>
                  {label}
                </option>
              ))}
            </select>
          </label>
        )}
      </div>
      <div class="buttons">
        <button type="submit" disabled={isBusy}>
          {move ? 'Move the tag' : 'Set the tag'}
        </button>
      </div>
      {error && <Problem error={error} />}
    </form>
  );
}
