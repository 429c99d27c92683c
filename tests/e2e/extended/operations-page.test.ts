/**
 * Every command of the pages on installing and running a cluster, on hosts of its own: a cluster is
 * installed, used, upgraded and changed, and hosts come and go. Commands for Docker are in
 * `containers.test.ts`, and the demo is in `e2e/package/package.test.ts`.
 */
import { execFileSync } from 'node:child_process';
import { readFile, realpath } from 'node:fs/promises';
import { dirname } from 'node:path';
import { KIB } from '../../../src/base/units.ts';
import { ObjectSet } from '../../../src/cli/sample/object-set.ts';
import { startSampleStore } from '../../../src/cli/sample/sample-store.ts';
import { requires } from '../../support/requires.ts';
import { Page, type PageBlock, pageBlocks } from './support/page-commands.ts';
import { TestHosts } from './support/test-hosts.ts';

const PAGES = ['docs/install.md', 'docs/cluster.md'];
const NODES = ['node1', 'node2', 'node3'] as const;
const CHECKOUT = process.cwd();
const FILE_COUNT = 40;
/** The checkout has its packages already. */
const LEFT_OUT = /^(?:npm ci && |ringload demo$)/gm;

/** In place of the reader's own program: it reads a loaded object by S3, with the key pair. */
const TRAIN = `
import os, subprocess
user = os.environ["AWS_ACCESS_KEY_ID"] + ":" + os.environ["AWS_SECRET_ACCESS_KEY"]
url = os.environ["AWS_ENDPOINT_URL"] + "/datasets/train/7.bin"
sign = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", user, "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
print("trained on", len(subprocess.check_output(["curl", "--fail-with-body", "--silent", "--cacert", os.environ["AWS_CA_BUNDLE"], *sign, url])))
`;

requires(await TestHosts.missing())('operations page: every command works', async (t) => {
  t.timeout(600_000);
  const objects = new ObjectSet();
  for (let n = 0; n < FILE_COUNT; n++) objects.put(`train/${n}.bin`, 100 * KIB + n);
  await using hosts = await TestHosts.create(['workstation', ...NODES, 'node4']);
  const place = { host: hosts.storeHost, port: 9000 };
  await using store = await startSampleStore({ bucket: 'datasets', objects, ...place });
  await Promise.all([
    hosts.boot('workstation', { tree: CHECKOUT }),
    ...[...NODES, 'node4'].map((name) => hosts.boot(name)),
  ]);
  await hosts.run('workstation', `cat >train.py <<'END'${TRAIN}END`, { cwd: CHECKOUT });
  // The hosts have a home of their own, and so lack a `python3` that a version manager has put there.
  const python = execFileSync('python3', ['-c', 'import sys; print(sys.executable, end="")']);
  await hosts.run('workstation', `export PATH=${dirname(await realpath(python.toString()))}:$PATH`);
  // pip on these hosts reaches no registry, and the command needs no other Python package.
  await hosts.run('workstation', 'export PIP_NO_DEPS=1; rm -f ringload-*.{whl,tar.gz}', {
    cwd: CHECKOUT,
  });

  const pages = await Promise.all(PAGES.map((page) => readFile(page, 'utf8')));
  const blocks = pages.flatMap((page) => pageBlocks(page));
  const install = blocks.find(({ place }) => place === 'on each host, as root')!;
  const run = async (name: string, { commands }: PageBlock): Promise<void> => {
    const lines = commands.replace(LEFT_OUT, '');
    await hosts.run(name, lines, name === 'workstation' ? { cwd: CHECKOUT } : {});
  };
  let closedCount = 0;
  const expectClosed = async (): Promise<void> => {
    const urls = ['19999/v1/mounts', '29998/datasets/train/7.bin', '19998/segment?'];
    const curl = `curl --silent --output /dev/null --write-out '%{http_code} '`;
    // The data port takes no connection without a peer's certificate.
    const tls = '--cacert ca.crt --cert tls.crt --key tls.key';
    const line = urls.map((url) => `${curl} ${tls} 'https://node1:${url}'`).join('; ');
    // Both ask as root, without a token.
    for (const name of ['node2', 'node1'])
      t.is((await hosts.run(name, line)).trim(), '401 403 401');
    const plain = await hosts.run('node2', `${curl} http://node1:19999/readyz || true`);
    t.not(plain.trim(), '200', 'a request without TLS from another host');
    closedCount++;
  };
  for (const block of blocks) {
    const { heading, place, commands } = block;
    const startMs = performance.now();
    if (place === 'on each host, one after the other') {
      for (const name of NODES) await run(name, block);
    } else if (block === install) {
      await Promise.all(NODES.map((name) => run(name, block)));
    } else if (place === 'on node1') {
      await run('node1', block);
    } else if (place.startsWith('on your machine')) {
      const lost = /when (\w+) is lost/.exec(place)?.[1];
      if (lost !== undefined) await hosts.shutDown(lost);
      await run('workstation', block);
      // What the page says in words: a new host is installed like the others.
      if (commands.includes('root@node4:')) await run('node4', install);
    } else if (!place.startsWith('with ')) {
      t.fail(`${heading}: nothing runs commands ${place}`);
    }
    if (commands.includes('ringload mount add s3://datasets\n')) await expectClosed();
    t.log(`${((performance.now() - startMs) / 1000).toFixed(1)} s: ${heading}, ${place}`);
  }
  t.true(closedCount > 0);
  const setup = (await Page.read('docs/cluster.md')).take('The setup file', 'yaml');
  const check = `cat >example.yaml <<'END'\n${setup}END\nringload cluster apply example.yaml --dry-run`;
  t.regex(await hosts.run('workstation', check, { cwd: CHECKOUT }), /s3:..data.train/);
  // The upgrade has built a second tarball, whose files have the time of that build.
  const listed = 'tar -tvf ringload-*.tar.gz --utc --full-time --wildcards "*/bin/ringload"';
  const builtAt = await hosts.run(
    'node1',
    'date --utc --reference /opt/ringload/bin/ringload "+%F %T"',
  );
  t.true((await hosts.run('workstation', listed, { cwd: CHECKOUT })).includes(builtAt.trim()));
  t.true(store.totals().sentBytes >= FILE_COUNT * 100 * KIB);
});
