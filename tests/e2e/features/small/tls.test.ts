/** Peers with certificates, as their clients see them. */
import test from 'ava';
import { cli, somePeer } from '../../fault/commands.ts';
import { openSite, RUN } from '../../fuse/run-site.ts';
import { certificates, stage, tokens } from './cluster.ts';

test.serial(
  'tls: a client that knows the authority loads and reads, another one is told how',
  async (t) => {
    const { path, prefix } = stage.addFiles({ count: 1 });
    const peer = ['--peer', somePeer(stage).restUrl.replace('http:', 'https:')];
    const trusting = [...peer, '--ca-file', certificates.caFile];
    t.like(await cli(stage, 'load', path, '--replicas', '2', ...trusting), { exitCode: 0 });
    const { bytes } = await cli(stage, 'cat', `${path}/odd`, ...trusting);
    t.true(bytes.equals(stage.origin.expectedBytes(`${prefix}odd`)));
    t.regex(
      (await cli(stage, 'cluster', 'status', ...peer)).stderr,
      /certificate from an unknown CA.*--ca-file/,
    );
  },
);

test.serial('tls: a client that names the S3 port is told so', async (t) => {
  const { stderr } = await cli(stage, 'cluster', 'status', '--peer', somePeer(stage).s3Url);
  t.regex(stderr, /as an S3 port does: name the REST port/);
});

test.serial(
  "tls: with run --cluster --hub, the hub's clients trust the cluster's CA",
  async (t) => {
    const { path } = stage.addFiles({ count: 1 });
    await using site = await openSite();
    const peer = somePeer(stage).restUrl.replace('http:', 'https:');
    const script = `curl -fsS --cacert "$SSL_CERT_FILE" "$HF_ENDPOINT/../livez" && echo && echo "$HF_ENDPOINT" &&
    grep -c "BEGIN CERTIFICATE" "$SSL_CERT_FILE" "$REQUESTS_CA_BUNDLE" --no-filename`;
    const flags = ['--cluster', '--hub', '--peer', peer, '--ca-file', certificates.caFile];
    const job = await site.launch([...RUN, ...flags, '--load', path, '--', 'sh', '-c', script], {
      RINGLOAD_TOKEN: tokens.get('ops'),
      SSL_CERT_FILE: undefined,
      REQUESTS_CA_BUNDLE: certificates.caFile,
    });
    t.like(await job.exited, { code: 0 }, job.logs());
    // What they have trusted before stays: the usual CAs, or the one in the user's file.
    t.regex(job.logs(), new RegExp(String.raw`^${peer}/hf\n\d{2,}\n2$`, 'm'));
  },
);
