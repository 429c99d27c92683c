import test from 'ava';
import { xmlOf } from '../../src/stores/kit/xml.ts';

test('xml of a store: a section is literal text, whatever it has and however long it is', (t) => {
  const text = '<!-- a --><a>&lt;<![CDATA[&lt;<!-- b --></a>]]><!-- <![CDATA[ -->c</a><!-- d -->';
  t.is(xmlOf({ text }).text, '<&lt;<!-- b --></a>c');
  t.throws(() => xmlOf({ text: '<a><![CDATA[b</a>' }), { instanceOf: SyntaxError });
  const long = '<'.repeat(48 * 1024 * 1024);
  t.is(xmlOf({ text: `<a><![CDATA[${long}]]></a>` }).text.length, long.length);
});
