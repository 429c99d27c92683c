/** Peers with certificates, as their clients see them. */
import test from 'ava';
import { cli, somePeer } from '../../fault/commands.ts';
import { certificates, stage } from './cluster.ts';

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
