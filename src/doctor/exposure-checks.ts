/** Tells which port of this peer is open to whom, from its configuration. */
import type { LoadedConfig } from '../config/load.ts';
import { allowsAnonymousS3, isLoopback, isRestOpen, mayOpenS3 } from '../config/trust.ts';
import type { CheckResult } from '../http/services.ts';
import { note, ok } from './check.ts';

const ACCESS = 'access';

export function checkExposure({
  config,
  secrets,
}: Pick<LoadedConfig, 'config' | 'secrets'>): readonly CheckResult[] {
  const { peer, cluster, s3, worker, tls } = config;
  const isPublic = !isLoopback(peer.host);
  const results: CheckResult[] = [];
  const add = (result: CheckResult): void => void results.push(result);

  const place = placeOf(peer.host);
  const needs = secrets.access === undefined ? 'without a token' : 'with a token';
  if (isRestOpen(config, secrets)) {
    add(note(ACCESS, `REST is open to ${place}, ${needs}`, 'set access.file'));
  } else add(ok(ACCESS, `REST is open to ${place}, ${needs}`));

  if (secrets.clusterSecret !== undefined && !cluster.secretOptional) {
    add(ok(ACCESS, `the ports for peers are open to ${place}, with the secret of the cluster`));
  } else {
    const text = `the ports for peers are open to ${place}, without a secret`;
    add(isPublic ? note(ACCESS, text, secretRemedy(cluster.secretOptional)) : ok(ACCESS, text));
  }

  if (mayOpenS3(config, secrets)) {
    const isAnonymous = allowsAnonymousS3(config, secrets);
    const text = `S3 is open to ${placeOf(s3.host)}, ${isAnonymous ? 'without' : 'with'} a key pair`;
    const isOpen = isAnonymous && !isLoopback(s3.host);
    const remedy =
      s3.anonymous === 'allow'
        ? 'remove s3.anonymous: allow, and give clients key pairs'
        : 'set access.file or s3.accessKeysFile';
    add(isOpen ? note(ACCESS, text, remedy) : ok(ACCESS, text));
  } else if (s3.enabled) {
    const text = `the S3 port is closed, because ${s3.host} is not loopback and there is no key pair`;
    add(note(ACCESS, text, 'set access.file or s3.accessKeysFile, or s3.enabled: false'));
  }
  if (worker.enabled) add(ok(ACCESS, `the worker port is open to ${place}, ${needs}`));

  if (isPublic && tls.certFile === '') {
    const text = 'tokens and data travel without TLS';
    add(note(ACCESS, text, 'set tls.certFile and tls.keyFile, unless the network is trusted'));
  }
  return results;
}

function placeOf(host: string): string {
  return isLoopback(host) ? 'this machine only' : `whoever reaches ${host}`;
}

function secretRemedy(isOptional: boolean): string {
  return isOptional ? 'remove cluster.secretOptional' : 'set cluster.secretFile';
}
