/** Makes a token or a key pair, also for a new user, or changes the roles and limits of one. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { NewCredential, UserView } from '../../src/contract/values.ts';
import { ROLES } from '../../src/read/rights/principal.ts';
import { ask } from '../state/api.ts';
import { useDeed } from '../state/use-answer.ts';
import { Problem } from './problem.tsx';

const TITLES = {
  name: 'User',
  read: 'Paths to read, one a line',
  load: 'Paths to load, one a line',
  maxKept: 'Most bytes kept',
  maxJobs: 'Most loads',
  maxSchedules: 'Most schedules',
  label: 'Label',
  expires: 'Expires after',
} as const;

type Wish = Partial<Record<keyof typeof TITLES | 'role', string>>;

export function CredentialForm({
  users,
  name,
}: {
  readonly users: readonly UserView[];
  readonly name: string;
}): JSX.Element {
  const [wish, setWish] = useState<Wish>({ name });
  const [made, setMade] = useState<NewCredential>();
  const { run, isBusy, error } = useDeed();
  const { label, expires, ...stated } = bodyOf(wish);
  const isKnown = users.some((user) => user.name === stated['name']);
  const set = (field: keyof Wish) => (event: { readonly currentTarget: { value: string } }) =>
    setWish({ ...wish, [field]: event.currentTarget.value });
  const field = (which: keyof typeof TITLES, placeholder = ''): JSX.Element => {
    const Input = which === 'read' || which === 'load' ? 'textarea' : 'input';
    return (
      <label>
        {TITLES[which]}
        <Input value={wish[which] ?? ''} onInput={set(which)} placeholder={placeholder} />
      </label>
    );
  };
  // The next user must not get these roles by oversight.
  const clear = (): void => setWish({ name: wish.name ?? '' });
  const make = (kind: 'token' | 'key') => (): void =>
    run(async () => {
      const body = { ...stated, kind, label, expires };
      setMade(await ask<NewCredential>('v1/users/credentials', { method: 'POST', body }));
      clear();
    });
  const change = (): void =>
    run(async () => {
      await ask('v1/users/set', {
        method: 'POST',
        body: { ...stated, allPaths: 'role' in stated },
      });
      clear();
    });
  return (
    <form
      class="card snapshot-changes"
      aria-label="Give access"
      onSubmit={(event) => event.preventDefault()}
    >
      <div class="pair">
        {field('name', 'ann')}
        <label>
          Role on all paths
          <select value={wish.role ?? ''} onInput={set('role')}>
            <option value="">{isKnown ? 'as it is' : 'none'}</option>
            {ROLES.map((role) => (
              <option key={role}>{role}</option>
            ))}
          </select>
        </label>
      </div>
      <div class="pair">
        {field('read')}
        {field('load')}
      </div>
      <div class="pair">
        {field('maxKept', '2TiB')}
        {field('maxJobs')}
        {field('maxSchedules')}
      </div>
      <div class="pair">
        {field('label', 'laptop')}
        {field('expires', '90d')}
      </div>
      <div class="buttons">
        <button type="button" disabled={isBusy} onClick={make('token')}>
          Make a token
        </button>
        <button type="button" disabled={isBusy} onClick={make('key')}>
          Make a key pair
        </button>
        {isKnown && (
          <button type="button" disabled={isBusy} onClick={change}>
            Set roles and limits
          </button>
        )}
      </div>
      {error && <Problem error={error} />}
      {made && (
        <p role="status">
          Copy this for {made.name} now, because it is not shown again:{' '}
          <code class="command">
            {made.token ??
              `AWS_ACCESS_KEY_ID=${made.id} AWS_SECRET_ACCESS_KEY=${made.secretAccessKey}`}
          </code>
        </p>
      )}
    </form>
  );
}

/** Without the fields that are empty. */
function bodyOf(wish: Wish): Record<string, string | string[]> {
  const given = Object.entries(wish).filter(([, text]) => text.trim() !== '');
  return Object.fromEntries(
    given.map(([field, text]) => [
      field,
      field === 'read' || field === 'load' ? text.trim().split(/\s*\n\s*/) : text.trim(),
    ]),
  );
}
