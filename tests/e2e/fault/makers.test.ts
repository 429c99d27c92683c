/** What a user has made belongs to that user: `ENDERS` of `callers/table.ts`, and schedules that lose their rights. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { tempFolder } from '../../support/temp-folder.ts';
import { runInside } from '../../unit/cli/support/run-inside.ts';
import { COLLEAGUES, ENDERS } from './callers/table.ts';
import { somePeer } from './commands.ts';
import { principalOf } from './doors.ts';
import { pathOf } from './expect.ts';
import { Stage } from './stage.ts';

const OTHERS = [
  principalOf('colleague', 'load'),
  principalOf('owner', 'load'),
  principalOf('admin', 'admin'),
];

async function openTeam() {
  const stack = new AsyncDisposableStack();
  const accessFile = join(stack.use(await tempFolder('makers')).path, 'access.yaml');
  const setMaker = (...maker: object[]) =>
    writeFile(accessFile, JSON.stringify([...OTHERS, ...maker]), { mode: 0o600 });
  await setMaker(principalOf('maker', 'load'));
  const env = { RINGLOAD_ACCESS_FILE: accessFile };
  const stage = stack.use(await Stage.open({ peers: 1, token: 'admin', env }));
  const { restUrl } = somePeer(stage);
  const as = (token: string, ...args: string[]) =>
    runInside(args, { env: { RINGLOAD_PEER: new URL(restUrl).host, RINGLOAD_TOKEN: token } });
  const must = async (token: string, ...args: string[]): Promise<void> => {
    const { exitCode: code, stderr } = await as(token, ...args);
    if (code !== 0) throw new Error(`${args.join(' ')}: ${stderr}`);
  };
  return Object.assign(stack, { stage, restUrl, setMaker, as, must });
}

test('makers: only those of the table end a load, a schedule or a pin', async (t) => {
  await using team = await openTeam();
  const { stage, restUrl, as, must } = team;
  const isDone = async (...args: Parameters<typeof as>): Promise<boolean> => {
    const { exitCode: code, stderr } = await as(...args);
    if (code !== 0) t.regex(stderr, /may not .*, which (maker|admin) has made/);
    return code === 0;
  };
  const beginSlowly = (path: string) => must('maker', 'load', path, '--bandwidth', '1KiB', '-d');
  const freeing = (rest: string) => async (name: string, path: string) => {
    await must('maker', 'load', `${path}/in`, '--keep', '1h');
    return isDone(name, 'cache', 'free', path + rest, '--even-pinned');
  };
  const tries: Record<keyof typeof ENDERS, (name: string, path: string) => Promise<boolean>> = {
    'stop a load': async (name, path) => {
      await beginSlowly(path);
      return isDone(name, 'job', 'stop', path);
    },
    "stop a load by Alluxio's route": async (name, path) => {
      await beginSlowly(path);
      const headers = { authorization: `Bearer ${name}` };
      const url = `${restUrl}/v1/load?path=${path}&opType=stop`;
      return (await (await fetch(url, { method: 'POST', headers })).text()).trim() === 'true';
    },
    "stop an admin's publication": async (name, path) => {
      await must('owner', 'load', path, '--snapshot');
      await must('admin', 'load', path, '--snapshot', '--reset', '--when', '_SUCCESS', '-d');
      return isDone(name, 'job', 'stop', path);
    },
    'end a schedule': async (name, path) => {
      await must('maker', 'load', path, '--every', '1h');
      return isDone(name, 'job', 'unschedule', path);
    },
    'end a schedule in a published directory': async (name, path) => {
      await must('maker', 'load', `${path}/in`, '--every', '1h');
      await must('owner', 'load', path, '--snapshot');
      return isDone(name, 'job', 'unschedule', `${path}/in`);
    },
    'change a schedule': async (name, path) => {
      await must('maker', 'load', path, '--every', '1h');
      return isDone(name, 'load', path, '--every', '30d');
    },
    'free a pin': freeing('/in'),
    'free above a pin': freeing(''),
    'free inside a pin': freeing('/in/file'),
  };
  const found: Record<string, string[]> = {};
  for (const [row, [what, tryAs]] of Object.entries(tries).entries()) {
    const enders = COLLEAGUES.map(async (name) => {
      stage.origin.objects.put(
        `${row}-${name}/in/file`,
        what.startsWith('stop a load') ? 2 ** 21 : 10,
      );
      const path = pathOf(`${row}-${name}`);
      const isEnder = await tryAs(name, path);
      await as('admin', 'job', 'stop', path);
      return isEnder ? [name] : [];
    });
    found[what] = (await Promise.all(enders)).flat();
  }
  t.deepEqual(found, ENDERS);
});

test('makers: a schedule publishes only while its user has the rights, and doctor names it', async (t) => {
  await using team = await openTeam();
  const { stage, setMaker, as, must } = team;
  const { cluster, origin } = stage;
  const path = pathOf('set');
  const sizeNow = async () =>
    (await somePeer(stage).api.json<{ sizeBytes: number }>('GET', `/v1/files?path=${path}/file`))
      .sizeBytes;
  const failure = async () =>
    (
      await somePeer(stage).api.json<{ schedules: { failure?: { message: string } }[] }>(
        'GET',
        '/v1/schedules',
      )
    ).schedules[0]?.failure?.message;
  origin.objects.put('set/file', 1);
  await must('maker', 'load', path, '--snapshot', '--every', '1s');
  for (const [maker, reason] of [
    [[], 'its user maker was removed'],
    [[principalOf('maker', 'read')], `its user maker has lost the role load on ${path}`],
  ] as const) {
    await setMaker(...maker);
    await cluster.waitFor(async () => (await failure()) === reason, reason);
    origin.objects.put('set/file', 2);
    const { exitCode: code, stdout } = await as('admin', 'doctor');
    t.is(code, 1);
    t.true(stdout.replaceAll(/\s+/g, ' ').includes(`does not run: ${reason}`), stdout);
    t.is(await sizeNow(), 1);
  }
  await setMaker(principalOf('maker', 'load', [path]));
  await cluster.waitFor(async () => (await sizeNow()) === 2, 'the next publication');
});
