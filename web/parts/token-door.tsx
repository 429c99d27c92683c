/** Asks for a token when the cluster wants one. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { entry, tokenFaultOf, useToken } from '../state/api.ts';
import { useCell } from '../state/cell.ts';
import { Icon } from './icon.tsx';
import { useFocus } from './use-focus.ts';

export function TokenDoor(): JSX.Element {
  const isRefused = useCell(entry) === 'refuses-token';
  const field = useFocus<HTMLInputElement>();
  const [fault, setFault] = useState<string | undefined>(undefined);
  return (
    <form
      class="door card"
      onSubmit={(event) => {
        event.preventDefault();
        const token = field.current?.value.trim() ?? '';
        const found = tokenFaultOf(token);
        setFault(found);
        if (found === undefined) useToken(token);
      }}
    >
      <Icon name="lock" />
      <h1>This cluster wants a token</h1>
      <p>
        {isRefused
          ? 'This peer does not know the token. Look for blanks, or ask for a new one.'
          : 'It says who you are and what you may do. Operators make one with: ringload access token NAME --role read'}
      </p>
      <label>
        Token
        <input ref={field} type="password" autocomplete="off" required />
      </label>
      {fault && (
        <p class="is-bad" role="alert">
          {fault}
        </p>
      )}
      <button type="submit" class="main">
        Enter
      </button>
      <p class="soft">It stays in this tab until you close the tab.</p>
    </form>
  );
}
