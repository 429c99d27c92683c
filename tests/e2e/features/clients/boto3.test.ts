/** A real S3 client at the S3 port, with a real S3 server behind it. `boto3-steps.py` has the steps. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { KEY_ID, SECRET } from '../../extended/support/client-environment.ts';
import { type Result, ringload, run } from '../../fuse/folder.ts';
import { requires } from '../../../support/requires.ts';
import { MISSING, stage, weed } from './cluster.ts';

const PYTHON = resolve('.cache/boto3/bin/python');
const NO_BOTO3 = existsSync(PYTHON) ? undefined : 'boto3: run tests/e2e/extended/install-boto3.sh';
const test = requires(MISSING ?? NO_BOTO3);
const PASSED = { code: 0, stderr: '' };

function step(name: string): Promise<Result> {
  const env = {
    AWS_CA_BUNDLE: stage.env['RINGLOAD_CA_FILE'],
    BUCKET: weed.bucket,
    STORE: `${weed.endpoint} ${weed.accessKeyId} ${weed.secretAccessKey}`,
    PEER_KEYS: `${KEY_ID} ${SECRET}`,
    PEER_URLS: stage.cluster.peers.map(({ s3Url }) => s3Url.replace('http:', 'https:')).join(' '),
  };
  return run([PYTHON, 'tests/e2e/features/clients/boto3-steps.py', name], { env, deadlineS: 170 });
}

test('boto3: lists and reads what was loaded from SeaweedFS, and a snapshot that it has lost', async (t) => {
  t.like(await step('fill'), PASSED);
  const { code, stderr } = await ringload(['load', `s3://${weed.bucket}/read`], { env: stage.env });
  t.is(code, 0, stderr);
  t.like(await step('read'), PASSED);
  const publish = ['load', `s3://${weed.bucket}/read`, '--snapshot'];
  t.like(await ringload(publish, { env: stage.env }), { code: 0 });
  t.like(await step('read_lost'), PASSED);
});

test('boto3: writes, uploads in parts, copies and deletes through to SeaweedFS', async (t) => {
  t.like(await step('write'), PASSED);
});

test('boto3: reports a range of a version that is gone, and does not repeat it', async (t) => {
  t.like(await step('fill_changing'), PASSED);
  const { code, stderr } = await ringload(
    ['load', `s3://${weed.bucket}/changing`, '--metadata-only'],
    { env: stage.env },
  );
  t.is(code, 0, stderr);
  t.like(await step('change'), PASSED);
});
