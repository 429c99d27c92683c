/** All commands of the page "Get started", as they stand there, in one shell. Only the ports differ. */
import { readFile } from 'node:fs/promises';
import { listFuseMounts, unmountDevice } from '../../src/fuse/kernel/system.ts';
import { DEFAULT_PROGRAM } from '../support/cluster.ts';
import { IS_CAMPAIGN } from '../support/depth.ts';
import { freePort } from '../support/free-port.ts';
import { requires } from '../support/requires.ts';
import { Folder, lacks, NO_FUSE } from './folder.ts';

const test = requires(NO_FUSE ?? lacks('curl', 'python3'));
const PORTS = ['9000', '19999', '20000', '20001', '20002', '29998', '29999', '30000', '30001'];
/** Only the campaign runs these. */
const GUEST_AND_RUN = /^## Put a model on a guest$[^]*?(?=^## )|^ringload run --load .*/gm;

/** A program and no function, so that `$!` is the peer itself. */
const PRELUDE = `
cd "$T"; mkdir bin; PATH=$T/bin:$PATH
printf '#!/bin/sh\\nexec "$NODE" "$PROGRAM" "$@"\\n' > bin/ringload; chmod +x bin/ringload
trap 'kill $(jobs -pr) 2> /dev/null || true' EXIT
`;

test('get started: three peers load, lose one of them, and serve an epoch without the store', async (t) => {
  t.timeout(300_000);
  const whole = await readFile('docs/get-started.md', 'utf8');
  const page = IS_CAMPAIGN ? whole : whole.replace(GUEST_AND_RUN, '');
  const ports = new Map<string, number>();
  for (const port of PORTS) ports.set(port, await freePort());
  const commands = [...page.matchAll(/^```sh\n([^]*?)^```$/gm)]
    .map(([, block]) => block)
    .join('')
    .replace(/\b\d{4,5}\b/g, (number) => String(ports.get(number) ?? number));
  await using folder = await Folder.create();
  const env = {
    NODE: process.execPath,
    PROGRAM: DEFAULT_PROGRAM,
    HOME: folder.scratch,
    AWS_EC2_METADATA_DISABLED: 'true',
  };
  try {
    const output = await folder.sh(PRELUDE + commands, { env, deadlineS: 290 });
    const [, count, size] = /is cached: (\d+) files, (.+), 2 copies/.exec(page)!;
    t.true(output.includes(`${count} listed: ${count} loaded`));
    t.true(output.includes(`${size} listed`));
    const epochsOf = (text: string) => text.match(/epoch: \d+ files, .* in/g) ?? [];
    const [fromStore, fromCache] = epochsOf(page);
    t.deepEqual(epochsOf(output), [fromStore, fromCache, ...(IS_CAMPAIGN ? [fromCache] : [])]);
    t.regex(output, /^([0-9a-f]{64}) {2}-\n\1 {2}-$/m);
    if (IS_CAMPAIGN) t.regex(output, /guests +1 of 1 ha/);
  } finally {
    for (const { mountpoint } of listFuseMounts()) {
      if (mountpoint.startsWith(`${folder.scratch}/`)) unmountDevice(mountpoint, true);
    }
  }
});
