/** The cache rules that hold for a path, and a form that changes the rule of the path itself. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { formatSize } from '../../src/cli/text/format.ts';
import type { RuleAnswer } from '../../src/client/responses.ts';
import { ask, query } from '../state/api.ts';
import { usePublished } from '../state/published.ts';
import { useRights } from '../state/rights.ts';
import { useAnswer, useDeed } from '../state/use-answer.ts';
import { lasting } from '../words/time.ts';
import { Problem } from './problem.tsx';
import { Warning } from './warnings.tsx';

export function Rules({ path }: { readonly path: string }): JSX.Element | null {
  const address = `v1/cache/rules${query({ path })}`;
  const { value } = useAnswer<{ readonly rules: readonly RuleAnswer[] }>(address);
  const rights = useRights();
  const { run, isBusy, error } = useDeed();
  const [warning, setWarning] = useState<string | undefined>(undefined);
  const [edits, setEdits] = useState<Partial<Fields>>({});
  const { isKnown, snapshot } = usePublished(path);
  if (!value || !isKnown) return null;
  const own = value.rules.find((rule) => rule.path === path);
  const fields = fieldsOf(own);
  const field = (name: keyof Fields) => ({
    name,
    value: edits[name] ?? fields[name],
    onInput: ({ currentTarget }: { readonly currentTarget: { value: string } }) =>
      setEdits({ ...edits, [name]: currentTarget.value }),
  });
  return (
    <section aria-labelledby="rules-title">
      <h2 id="rules-title">Rules</h2>
      {snapshot && (
        <p class="soft">The files of a snapshot are never evicted, and do not expire.</p>
      )}
      {value.rules.length === 0 ? (
        <p class="soft">
          No rule holds here.
          {!snapshot && ' Unless a snapshot has it, what was not read for longest goes first.'}
        </p>
      ) : (
        <ul class="card rows">
          {value.rules.map((rule) => (
            <li key={rule.path} class="rule-row">
              <span class="path">{rule.path}</span>
              <span>{wordsOf(rule)}</span>
            </li>
          ))}
        </ul>
      )}
      {rights.isAdminOf(path) && (
        <details class="card">
          <summary>Change the rule of this path</summary>
          <form
            class="rule-form"
            onSubmit={(event) => {
              event.preventDefault();
              const changes = changesOf(edits, fields);
              run(async () => {
                const request = { method: 'POST', body: { path, ...changes } } as const;
                setWarning((await ask<{ warning?: string }>('v1/cache/rules', request)).warning);
                setEdits({});
              });
            }}
          >
            <label>
              Priority
              <select {...field('priority')}>
                <option value="">as above it</option>
                <option value="high">high: evicted last</option>
                <option value="medium">medium</option>
                <option value="low">low: evicted first</option>
              </select>
            </label>
            <label>
              Removed from the caches after
              <input {...field('ttl')} placeholder="7d" />
            </label>
            <label>
              May use, with all copies
              <input {...field('quota')} placeholder="500GiB" />
            </label>
            <label>
              Compared with the store
              <input {...field('freshness')} placeholder="immutable, always, 30s" />
            </label>
            <button type="submit" disabled={isBusy}>
              Set the rule
            </button>
          </form>
          {error && <Problem error={error} />}
          <Warning text={warning} />
        </details>
      )}
    </section>
  );
}

type Fields = Readonly<Record<'priority' | 'ttl' | 'quota' | 'freshness', string>>;

function fieldsOf(rule: RuleAnswer | undefined): Fields {
  return {
    priority: rule?.priority ?? '',
    ttl: rule?.ttlMs === undefined ? '' : lasting(rule.ttlMs),
    quota: rule?.quotaBytes === undefined ? '' : formatSize(rule.quotaBytes),
    freshness: rule?.freshness ?? '',
  };
}

/** Only what was edited: sizes and times are shown rounded. An empty field takes the setting back. */
function changesOf(edits: Partial<Fields>, shown: Fields): Readonly<Record<string, string | null>> {
  return Object.fromEntries(
    Object.entries(shown).flatMap(([name, old]) => {
      const value = edits[name as keyof Fields];
      if (value === undefined || value.trim() === old) return [];
      return [[name, value.trim() === '' ? null : value.trim()]];
    }),
  );
}

function wordsOf({ pinned, priority, ttlMs, quotaBytes, freshness }: RuleAnswer): string {
  const words = [
    ...(pinned === true ? ['pinned'] : []),
    ...(priority === undefined ? [] : [`${priority} priority`]),
    ...(ttlMs === undefined ? [] : [`removed ${lasting(ttlMs)} after it was cached`]),
    ...(quotaBytes === undefined ? [] : [`at most ${formatSize(quotaBytes)}`]),
    ...(freshness === undefined ? [] : [`freshness ${freshness}`]),
  ];
  return words.join(', ');
}
