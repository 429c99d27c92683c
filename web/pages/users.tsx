/** The users of the cluster, with their tokens and key pairs. Only for an admin of all paths. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { rightsText } from '../../src/auth/rights.ts';
import type { UserList, UserView } from '../../src/contract/values.ts';
import { CredentialForm } from '../parts/credential-form.tsx';
import { Problem } from '../parts/problem.tsx';
import { Waiting } from '../parts/waiting.tsx';
import { ask } from '../state/api.ts';
import { useAnswer, useDeed } from '../state/use-answer.ts';

export function UsersPage(): JSX.Element {
  const { value, error } = useAnswer<UserList>('v1/users');
  const [chosen, choose] = useState('');
  return (
    <>
      <h1>Users</h1>
      {error && <Problem error={error} />}
      {!value && !error && <Waiting />}
      {value && !error && (
        <>
          {value.users.map((user) => (
            <UserCard
              key={`${user.name} ${user.inFile}`}
              user={user}
              onChange={() => choose(user.name)}
            />
          ))}
          <CredentialForm key={chosen} users={value.users} name={chosen} />
        </>
      )}
    </>
  );
}

function UserCard({
  user,
  onChange,
}: {
  readonly user: UserView;
  readonly onChange: () => void;
}): JSX.Element {
  const { name, limits, credentials, inFile } = user;
  const { run, isBusy, error } = useDeed();
  const revoke = (question: string, id?: string) => (): void => {
    if (confirm(question))
      run(() => ask('v1/users/revoke', { method: 'POST', body: { name, id } }));
  };
  return (
    <section aria-label={name}>
      <h2>{name}</h2>
      <ul class="card rows">
        <li class="schedule-row">
          <span class="path">{rightsText(user)}</span>
          <span class="soft">
            {Object.entries(limits)
              .map((pair) => pair.join(' '))
              .join(', ')}
          </span>
          {inFile ? (
            <span class="soft">in the access file</span>
          ) : (
            <>
              <button type="button" onClick={onChange}>
                Change
              </button>
              <button
                type="button"
                disabled={isBusy}
                onClick={revoke(`Remove ${name}, and end its tokens, key pairs and schedules?`)}
              >
                Remove user
              </button>
            </>
          )}
        </li>
        {credentials.map(({ id, kind, label, expiresAtMs }) => (
          <li key={id} class="schedule-row">
            <span>
              {kind === 'key' ? 'key pair' : kind} <code>{id}</code> {label}
            </span>
            {expiresAtMs !== undefined && (
              <span class="soft">
                {expiresAtMs > Date.now() ? 'expires' : 'expired'}{' '}
                {new Date(expiresAtMs).toLocaleString()}
              </span>
            )}
            <button
              type="button"
              disabled={isBusy}
              onClick={revoke(`Revoke ${id} of ${name}?`, id)}
            >
              Revoke
            </button>
          </li>
        ))}
      </ul>
      {error && <Problem error={error} />}
    </section>
  );
}
