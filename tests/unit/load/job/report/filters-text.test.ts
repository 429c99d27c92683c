import test from 'ava';
import { leftOutText } from '../../../../../src/load/job/report/filters-text.ts';

test('files are left out by filters only in a load that has some', (t) => {
  t.is(leftOutText({}), 'as links that are not followed');
  t.is(leftOutText({ exclude: ['*.tmp'] }), 'by filters');
  t.is(leftOutText({ fit: true }), 'by --fit');
  t.is(leftOutText({ fit: true, minSizeBytes: 1 }), 'by --fit and filters');
});
