/** Whether readers wait for data, and why: what `ringload top` shows. */
import type { JSX } from 'preact';
import { isWaiting } from '../../src/base/waits/reader-rows.ts';
import { FIGURE_NAMES, figureCells } from '../../src/cli/text/reader-text.ts';
import { LongTable } from '../parts/long-table.tsx';
import { Problem } from '../parts/problem.tsx';
import { FindingList } from '../parts/finding-list.tsx';
import { Waiting } from '../parts/waiting.tsx';
import { useCell } from '../state/cell.ts';
import { readers } from '../state/polled.ts';
import { findingsOf } from '../../src/findings/findings.ts';

const COLUMNS = ['reader', 'kind', ...FIGURE_NAMES.map((name) => `>${name}`), 'cause'];

export function ReadersPage(): JSX.Element {
  const { value, error } = useCell(readers);
  const rows = value?.readers.map((row) => {
    const cause = (
      <span class={isWaiting(row) ? 'tag bad' : 'tag'} title={row.sentence}>
        {row.cause}
      </span>
    );
    const cells = [row.kind, ...figureCells(row), cause];
    return { name: row.name, words: `${row.kind} ${row.cause} ${row.sentence}`, cells };
  });
  return (
    <>
      <h1>Readers</h1>
      {error ? <Problem error={error} /> : !value && <Waiting />}
      {value?.readers.some(isWaiting) === false && <p>{value.sentence}</p>}
      <FindingList findings={findingsOf({ readers: value?.readers })} />
      {rows && (
        <LongTable title="The last five seconds" columns={COLUMNS} rows={rows}>
          <p class="soft">Host, peer and store say where the bytes came from.</p>
        </LongTable>
      )}
    </>
  );
}
