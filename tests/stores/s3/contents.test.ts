/** Objects of a page that are taken out before the SDK reads the rest. */
import test from 'ava';

import { takeContents } from '../../../src/stores/s3/listing.ts';
import type { UfsObject } from '../../../src/ufs/under-store.ts';
import { listAll } from '../../conformance/under-store.ts';
import { S3Fixture } from '../../support/s3-fixture.ts';

const HEAD =
  '<?xml version="1.0" encoding="UTF-8"?>\n<ListBucketResult xmlns="urn:x"><Name>b</Name>';
const TAIL = '<IsTruncated>false</IsTruncated></ListBucketResult>';
const page = (contents: string): string => `${HEAD}${contents}${TAIL}`;
const one = (fields: string): string => page(`<Contents>${fields}</Contents>`);

test('what is plain is taken, the rest is left', (t) => {
  const taken = takeContents(
    page(`
      <Contents>
        <Key>a%2Fb</Key><LastModified>2026-11-30T01:02:03.456Z</LastModified>
        <ETag>&quot;e1&#34;</ETag><Size>12</Size><StorageClass>STANDARD</StorageClass>
        <Owner><ID>x</ID><DisplayName/></Owner>
        <ChecksumAlgorithm>CRC32C</ChecksumAlgorithm><ChecksumAlgorithm>SHA1</ChecksumAlgorithm>
        <ChecksumType>FULL_OBJECT</ChecksumType>
      </Contents>
      <Contents><Size>0</Size><Key>c&amp;quot;&#38;&#x3c;</Key></Contents>`),
  );
  t.deepEqual(taken?.contents, [
    {
      Key: 'a%2Fb',
      LastModified: new Date('2026-11-30T01:02:03.456Z'),
      ETag: '"e1"',
      Size: 12,
      ChecksumAlgorithm: ['CRC32C', 'SHA1'],
      ChecksumType: 'FULL_OBJECT',
    },
    { Size: 0, Key: 'c&quot;&<' },
  ]);
  t.is(taken?.rest.replaceAll(/\s+(?=<)/g, ''), page('').replaceAll(/\s+(?=<)/g, ''));
});

const unusual: Readonly<Record<string, string>> = {
  'a page without objects': page(''),
  'a comment': one('<Key>a</Key><!-- <Size>1</Size> -->'),
  CDATA: one('<Key><![CDATA[a]]></Key>'),
  'an attribute': one('<Key x="1">a</Key>'),
  'an element in a field': one('<Key>a<b/></Key>'),
  'a field twice': one('<Key>a</Key><Key>b</Key>'),
  'a size that is no number': one('<Key>a</Key><Size>1e3</Size>'),
  'a negative size': one('<Key>a</Key><Size>-1</Size>'),
  'another notation of a time': one('<LastModified>Mon, 30 Nov 2026 01:02:03 GMT</LastModified>'),
  'a time that is none': one('<LastModified>2026-13-30T01:02:03Z</LastModified>'),
  'a reference that nobody knows': one('<Key>&nbsp;</Key>'),
  'a prefix of names': page('<s:Contents><s:Key>a</s:Key></s:Contents>'),
  'objects within something else': page('<Group><Contents><Key>a</Key></Contents></Group>'),
  'objects in two places': page(
    '<Contents><Key>a</Key></Contents><KeyCount>1</KeyCount><Contents><Key>b</Key></Contents>',
  ),
  'another root': '<Other><Contents><Key>a</Key></Contents></Other>',
  'a page that is cut off': `${HEAD}<Contents><Key>a</Key>`,
};

for (const [what, document] of Object.entries(unusual)) {
  test(`the SDK reads ${what}`, (t) => {
    t.is(takeContents(document), undefined);
  });
}

test('the SDK and the reader find the same objects', async (t) => {
  const names = [
    'plain',
    'a b+c',
    'ä/ö',
    '&amp;',
    '"quoted"',
    "it's",
    '<tag>',
    '100%',
    '\u{1f600}',
  ];
  await using fixture = await S3Fixture.open(
    Object.fromEntries(names.map((name, size) => [name, size])),
  );
  fixture.origin.checksums = { algorithm: 'crc32c' };
  const listing = (): Promise<readonly UfsObject[]> => listAll(fixture.store, fixture.root, 4);
  const taken = await listing();
  // Whatever has a comment is left to the SDK.
  const edit = (text: string): string => text.replace('<Contents>', '<!-- --><Contents>');
  fixture.origin.script({ operation: 'list', action: { kind: 'edit', edit } });
  t.deepEqual(await listing(), taken);
  t.is(taken.length, names.length);
});
