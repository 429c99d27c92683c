import { X509Certificate } from 'node:crypto';
import test from 'ava';
import { issue, newAuthority } from '../../../../src/base/tls/authority.ts';

test('authority: a certificate is valid for each kind of name that a host of a job may have', (t) => {
  const authority = newAuthority();
  const issuer = new X509Certificate(authority.cert);
  const certificateOf = (name: string) =>
    new X509Certificate(issue(authority, { names: [name] }).cert);
  for (const name of ['gpu_1', `${'a'.repeat(60)}.${'b'.repeat(60)}.example`])
    t.is(certificateOf(name).checkHost(name), name);
  for (const address of [
    '10.0.0.1',
    '::1',
    'fd00::',
    'fd00:1::a:b',
    '1:2:3:4:5:6:7:8',
    '::ffff:10.0.0.1',
  ])
    t.is(certificateOf(address).checkIP(address), address);
  const own = certificateOf('gpu1');
  t.true(own.checkIssued(issuer) && own.verify(issuer.publicKey));
  t.false(own.checkIssued(new X509Certificate(newAuthority().cert)));
});
