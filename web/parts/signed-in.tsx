/** The principal of this tab. A click shows its roles and limits. */
import type { JSX } from 'preact';
import { limitTexts } from '../../src/auth/file-limits.ts';
import { rightsText } from '../../src/auth/rights.ts';
import { useRights } from '../state/rights.ts';

export function SignedIn(): JSX.Element | null {
  const { caller } = useRights();
  if (!caller) return null;
  const name = caller.hasToken ? caller.name : 'without a token';
  const limits = limitTexts(caller.limits ?? {}).map((limit) => limit.join(' '));
  return (
    <>
      <button type="button" class="quiet" popovertarget="signed-in" title="Your rights">
        {name} · {caller.loadPaths ? 'read, load' : caller.role}
      </button>
      <div id="signed-in" class="card signed-in" popover="auto">
        <strong>
          {caller.hasToken ? `Signed in as ${name}` : 'This peer serves you without a token'}
        </strong>
        <p>Role: {rightsText(caller)}</p>
        {limits.length > 0 && <p>Limits: {limits.join(', ')}</p>}
      </div>
    </>
  );
}
