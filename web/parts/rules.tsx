/** The cache rules that hold for a path, and a form that changes the rule of the path itself. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { formatSize } from '../../src/cli/text/format.ts';
import type { RuleAnswer } from '../../src/client/responses.ts';
import { ask, query } from '../state/api.ts';
import { useRights } from '../state/rights.ts';
import { useAnswer, useDeed } from '../state/use-answer.ts';
import { lasting } from '../words/time.ts';
import { Problem } from './problem.tsx';
import { Warning } from './warnings.tsx';

export function Rules({
  path,
  turn,
  onChange,
}: {
  readonly path: string;
  /** Another number reads the rules again. */
  readonly turn: number;
  readonly onChange: () => void;
}): JSX.Element | null {
  const address = `v1/cache/rules${query({ path })}`;
  const { value } = useAnswer<{ readonly rules: readonly RuleAnswer[] }>(address, turn);
  const rights = useRights();
  const { run, isBusy, error } = useDeed();
  const [warning, setWarning] = useState<string | undefined>(undefined);
  if (!value) return null;
  const own = value.rules.find((rule) => rule.path === path);
  const fields = fieldsOf(own);
  return (
    <section aria-labelledby="rules-title">
      <h2 id="rules-title">Rules</h2>
      {value.rules.length === 0 ? (
        <p class="soft">No rule holds here: what was not read for longest goes first.</p>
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
              const changes = changesOf(new FormData(event.currentTarget), fields);
              run(async () => {
                const request = { method: 'POST', body: { path, ...changes } } as const;
                setWarning((await ask<{ warning?: string }>('v1/cache/rules', request)).warning);
                onChange();
              });
            }}
          >
            <label>
              Priority
              <select name="priority" value={fields.priority}>
                <option value="">as above it</option>
                <option value="high">high: evicted last</option>
                <option value="medium">medium</option>
                <option value="low">low: evicted first</option>
              </select>
            </label>
            <label>
              Kept for
              <input name="ttl" placeholder="7d" value={fields.ttl} />
            </label>
            <label>
              May use, with all copies
              <input name="quota" placeholder="500GiB" value={fields.quota} />
            </label>
            <label>
              Compared with the store
              <input
                name="freshness"
                placeholder="immutable, always, 30s"
                value={fields.freshness}
              />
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
function changesOf(sent: FormData, shown: Fields): Readonly<Record<string, string | null>> {
  return Object.fromEntries(
    Object.entries(shown).flatMap(([name, old]) => {
      const value = sent.get(name);
      if (typeof value !== 'string' || value.trim() === old) return [];
      return [[name, value.trim() === '' ? null : value.trim()]];
    }),
  );
}

function wordsOf({ pinned, priority, ttlMs, quotaBytes, freshness }: RuleAnswer): string {
  const words = [
    ...(pinned === true ? ['pinned'] : []),
    ...(priority === undefined ? [] : [`${priority} priority`]),
    ...(ttlMs === undefined ? [] : [`kept for ${lasting(ttlMs)}`]),
    ...(quotaBytes === undefined ? [] : [`at most ${formatSize(quotaBytes)}`]),
    ...(freshness === undefined ? [] : [`freshness ${freshness}`]),
  ];
  return words.join(', ');
}
