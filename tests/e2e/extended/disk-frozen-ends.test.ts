/** A peer stops, starts and reports while the file system of its cache and of a store is frozen. */
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { runInside } from '../../unit/cli/support/run-inside.ts';
import { Child, cleanEnvironment } from '../../support/child.ts';
import { DEFAULT_PROGRAM } from '../../support/cluster.ts';
import { freePort } from '../../support/free-port.ts';
import { requires } from '../../support/requires.ts';
import { tempFolder } from '../../support/temp-folder.ts';
import { waitFor } from '../../support/wait-for.ts';
import { mountMissing, Volume } from './support/disk-tools.ts';

requires(mountMissing())(
  'disk: a peer stops and starts beside a frozen cache and store',
  async (t) => {
    await using volume = await Volume.inFile(64);
    await using folder = await tempFolder('frozen');
    await using peers = {
      all: [] as Child[],
      [Symbol.asyncDispose]: async (): Promise<void> => {
        for (const peer of peers.all) await peer.stop();
      },
    };
    const [cache, directory] = [join(volume.path, 'cache'), join(volume.path, 'data')];
    const store = `file://${directory}`;
    await mkdir(directory);
    await writeFile(join(directory, 'old'), 'old');
    const [rest, data, s3] = [await freePort(), await freePort(), await freePort()];
    const address = `127.0.0.1:${rest}`;
    const logs = (): string => peers.all.map((peer) => peer.logs()).join('\n');
    const until = (what: string, isSo: () => Promise<boolean> | boolean) =>
      waitFor(isSo, { what, deadlineMs: 90_000, context: logs });
    const cli = (...words: string[]) => runInside(words, { env: { RINGLOAD_PEER: address } });
    const metrics = async () => (await fetch(`http://${address}/metrics`)).text();
    const put = (name: string) =>
      fetch(`http://127.0.0.1:${s3}/data/${name}`, { method: 'PUT', body: name }).catch(
        () => undefined,
      );
    const start = async (): Promise<Child> => {
      const peer = await Child.start({
        command: process.execPath,
        args: [
          ...[DEFAULT_PROGRAM, 'serve', '--data-dir', folder.path, '--cache-dir', `${cache}=32MiB`],
          ...[`--rest-port=${rest}`, `--data-port=${data}`, `--s3-port=${s3}`],
          ...['--mount', `${store},writes=live,bucket=data`],
        ],
        env: cleanEnvironment({}),
      });
      peers.all.push(peer);
      await until('the peer to serve', () => /ready to serve/.test(peer.logs()) || !!peer.exit);
      t.is(peer.exit, undefined, logs());
      return peer;
    };
    const hangStore = async (name: string): Promise<void> => {
      void put(name);
      await until('the metric', async () =>
        (await metrics()).includes(`kind="store_hangs",subject="${store}"`),
      );
    };

    const first = await start();
    t.is((await cli('load', store)).exitCode, 0);
    t.is((await put('early'))?.status, 200);
    {
      await using _ = await volume.freeze();
      await hangStore('lost');
      await until('the log', () => /store_hangs.*an ailment has begun/.test(logs()));
      for (const command of [['cluster', 'status'], ['doctor']])
        t.regex((await cli(...command)).stdout, new RegExp(`${address}.*the store ${store} hangs`));
      process.kill(first.pid, 'SIGTERM');
      const state = () => readFile(`/proc/${first.pid}/status`, 'latin1').catch(() => 'zombie');
      await until('the main thread to end', async () => (await state()).includes('zombie'));
      t.notRegex(logs(), /not closed cleanly/);
      await start();
      t.is(await (await fetch(`http://127.0.0.1:${s3}/data/old`)).text(), 'old');
      await hangStore('late');
    }
    t.is((await first.exited).code, 0);
    await until('both to return', async () => !(await metrics()).includes('ringload_ailment{'));
    t.is((await put('new'))?.status, 200);
    t.is((await cli('load', store)).exitCode, 0);
  },
);
