import test from 'ava';
import { AccessList, hashOf } from '../../../../../src/auth/access-list.ts';
import { SignedGrants } from '../../../../../src/http/rest/access/grants.ts';
import { restCallers } from '../../../../../src/peer/parts/access-parts.ts';
import { systemClock } from '../../../../support/ufs-dependencies.ts';

function peerWith(
  clusterSecrets: string[],
  secretOptional = false,
  tokens = ['one', 'two'],
): SignedGrants {
  const tokenHashes = tokens.map(hashOf);
  const list = new AccessList([{ name: 'reader', role: 'read', tokenHashes, keys: new Map() }]);
  const config = { access: {}, peer: { host: '127.0.0.1' }, cluster: { secretOptional } };
  const callers = restCallers(
    { config, secrets: { clusterSecrets } } as never,
    { list },
    systemClock,
  );
  return new SignedGrants(callers, systemClock);
}

function nameAt(checker: SignedGrants, issuer: SignedGrants): string | undefined {
  return checker.granteeOf(issuer.issuerFor('one')('scope').text, 'scope', 'forbidden')?.name;
}

test('grants: peers accept those of each other at every step of a change of the secret', (t) => {
  const steps = [
    peerWith([]),
    peerWith(['old'], true),
    peerWith(['old']),
    peerWith(['new', 'old']),
    peerWith(['new']),
  ];
  for (const [at, peer] of steps.slice(1).entries()) {
    t.deepEqual([nameAt(peer, steps[at]!), nameAt(steps[at]!, peer)], ['reader', 'reader']);
  }
});

test('grants: a peer needs the secret of the cluster, and the same token of the principal', (t) => {
  const issuer = peerWith(['secret']);
  for (const other of [peerWith([]), peerWith(['other']), peerWith(['secret'], false, ['two'])]) {
    t.throws(() => nameAt(other, issuer), { code: 'forbidden' });
  }
});
