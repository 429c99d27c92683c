import { X509Certificate } from 'node:crypto';
import test from 'ava';
import { issue, newAuthority } from '../../../src/cli/run/own-cache/authority.ts';

test('run: the certificate of a host is valid for each kind of name that it may have', async (t) => {
  const authority = await newAuthority();
  const issuer = new X509Certificate(authority.cert);
  const certificateOf = async (host: string) =>
    new X509Certificate((await issue(authority, host)).cert);
  for (const name of ['gpu_1', `${'a'.repeat(60)}.${'b'.repeat(60)}.example`])
    t.is((await certificateOf(name)).checkHost(name), name);
  for (const address of ['10.0.0.1', '::1', 'fd00::', 'fd00:1::a:b', '1:2:3:4:5:6:7:8'])
    t.is((await certificateOf(address)).checkIP(address), address);
  const [own, other] = [await certificateOf('gpu1'), await certificateOf('gpu1')];
  t.true(own.checkIssued(issuer) && own.verify(issuer.publicKey));
  t.not(own.serialNumber, other.serialNumber);
  t.false(own.checkIssued(new X509Certificate((await newAuthority()).cert)));
});
