/** What is wrong, each with what to do. */
import type { JSX } from 'preact';
import { Icon } from './icon.tsx';
import { placedText, type Finding } from '../../src/findings/findings.ts';
import { sentenceOf } from '../words/sentence.ts';

const SHOWN_MAX_COUNT = 8;

export function FindingList({
  findings,
}: {
  readonly findings: readonly Finding[];
}): JSX.Element | null {
  const shown = findings.filter(({ level }) => level !== 'ok');
  if (shown.length === 0) return null;
  const hidden = shown.length - SHOWN_MAX_COUNT;
  return (
    <ul class="troubles" aria-label="What to look at">
      {shown.slice(0, SHOWN_MAX_COUNT).map(({ level, isHint, at, text, remedy }) => (
        <li key={text} class={`banner ${level === 'wrong' ? 'bad' : isHint ? 'note' : 'warn'}`}>
          <Icon name={isHint ? 'note' : 'bad'} />
          <div>
            <strong>{sentenceOf(placedText(at, text)).replace(/\.$/, '')}</strong>
            {remedy !== undefined && <Remedy remedy={remedy} />}
          </div>
        </li>
      ))}
      {hidden > 0 && <li class="soft">and {hidden} more: see ringload doctor</li>}
    </ul>
  );
}

/** A command at the end of the remedy stands by itself. */
function Remedy({ remedy }: { readonly remedy: string }): JSX.Element {
  const [, text, command] =
    /^(?:(.*?(?:run|good|others|or)): )?(ringload (?!.*, ).*)$/s.exec(remedy) ?? [];
  if (command === undefined) return <p>{sentenceOf(remedy).replace(/^Ringload/, 'ringload')}</p>;
  return (
    <>
      <p>{sentenceOf(text ?? 'run').replace(/\.$/, ':')}</p>
      <code class="command">{command}</code>
    </>
  );
}
