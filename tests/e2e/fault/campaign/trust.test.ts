/** A cluster takes on TLS and another secret while it works. `e2e/long/trust.test.ts` has all steps. */
import test from 'ava';
import { runInside } from '../../../unit/cli/support/run-inside.ts';
import { CertificateFiles } from '../../../support/certificate-files.ts';
import { SUITE_TOKEN } from '../../../support/suite-token.ts';
import { tempFolder } from '../../../support/temp-folder.ts';
import { currentView, PATIENT, readSteadily } from '../members.ts';
import { rollTo } from '../rolling.ts';
import { Stage } from '../stage.ts';

const FIRST = 'the-first-secret-of-all';
const SECOND = { RINGLOAD_CLUSTER_SECRET: 'the-second-secret-of-all' };

test.serial('trust: TLS comes and the secret changes, no read and no load fails', async (t) => {
  // Each step restarts all peers in turn, which takes minutes on a busy host.
  t.timeout(480_000);
  await using folder = await tempFolder('trust');
  const { env: tls, caFile } = await CertificateFiles.write(folder.path);
  await using stage = await Stage.open({
    peers: 3,
    env: { ...PATIENT, RINGLOAD_CLUSTER_SECRET: FIRST },
  });
  const cached = stage.addFiles({ count: 12 });
  await (await stage.load(cached, { replicas: 2 })).succeeds();
  await using reader = readSteadily(stage, cached);
  await rollTo(t, stage, { ...SECOND, ...tls, RINGLOAD_CLUSTER_PREVIOUS_SECRET: FIRST });
  await rollTo(t, stage, { ...SECOND, ...tls, RINGLOAD_TLS_REQUIRED: 'true' });
  const peer = stage.cluster.peers[0]?.restUrl.replace('http:', 'https:') ?? '';
  const status = ['cluster', 'status', '--peer', peer];
  const env = SUITE_TOKEN === undefined ? {} : { RINGLOAD_TOKEN: SUITE_TOKEN };
  const told = await runInside([...status, '--ca-file', caFile], { env });
  t.is(told.exitCode, 0, told.stderr);
  t.regex((await runInside(status)).stderr, /certificate from an unknown CA.*--ca-file/);
  const errorAt = async (url: string): Promise<string> =>
    (await runInside(['cluster', 'status', '--peer', url, '--ca-file', caFile])).stderr;
  const { host, dataPort, restPort } = stage.cluster.peers[0]!;
  t.regex(
    await errorAt(`https://${host}:${dataPort}`),
    /as a data port does: name the REST port\): check --peer or RINGLOAD_PEER$/m,
  );
  t.regex(await errorAt(`https://[::ffff:${host}]:${restPort}`), /for another name: DNS:localhost/);
  await reader.expectUnhurt(t);
  t.is((await currentView(stage)).members.length, 3);
});
