/**
 * The commands of docs/serving.md start Ollama on a mount. It stays on its snapshot, and gets the next one at its
 * restart. The test uploads the directory itself, in place of `aws s3 sync`.
 */
import { existsSync } from 'node:fs';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join, relative, resolve } from 'node:path';
import { Cluster } from '../../support/cluster.ts';
import { freePort } from '../../support/free-port.ts';
import { requires } from '../../support/requires.ts';
import { startS3 } from '../../support/stores/s3.ts';
import { Folder } from '../fuse/folder.ts';
import { modelSaying } from './support/llama-server.ts';
import { blocksOf, follow, NO_LOADERS, unmountBelow } from './support/model-server-page.ts';

const PROGRAMS = resolve('.cache/ollama/bin');
const NO_OLLAMA = existsSync(PROGRAMS) ? undefined : 'run tests/e2e/extended/install-ollama.sh';
const [OLD, NEW] = ['first version', 'the next one'];

const PRELUDE = `PATH=$PATH:${PROGRAMS}
trap '[ $? = 0 ] || tail -n 20 ./*.log >&2; kill $(jobs -p); wait' EXIT
ready() { curl -fs --retry 120 --retry-delay 1 --retry-all-errors "$OLLAMA_HOST/api/version" >/dev/null; }
# Each answer reads the model again.
ask() { curl -fsS "$OLLAMA_HOST/api/generate" -d '{"model": "chat", "prompt": "a", "stream": false, "keep_alive": 0}'; }
`;

requires(NO_LOADERS ?? NO_OLLAMA)('Ollama answers from the snapshot of its start', async (t) => {
  t.timeout(600_000);
  await using folder = await Folder.create();
  await using store = await startS3('ollama/');
  await using cluster = await Cluster.start({ peers: 1, mounts: [store.mount] });
  const [publishing = '', serving = ''] = blocksOf('Ollama', 'sh', 'docs/serving.md').map((block) =>
    block.replaceAll('s3://models/ollama', store.root),
  );
  const publish = publishing.replace(/^aws s3 sync .*\n/, '');
  const env = {
    RINGLOAD_PEER: cluster.peers[0]?.restUrl,
    OLLAMA_HOST: `127.0.0.1:${await freePort()}`,
    OLLAMA_NO_CLOUD: '1',
  };
  const run = (commands: string): Promise<string> =>
    follow(folder, PRELUDE + commands, env).finally(() => unmountBelow(folder));
  const upload = async (answer: string): Promise<void> => {
    await writeFile(join(folder.scratch, 'chat.gguf'), await modelSaying(folder, answer));
    await run(`ollama serve >create.log 2>&1 &
      ready; echo "FROM $PWD/chat.gguf" >Modelfile; ollama create chat >>create.log 2>&1`);
    const models = join(folder.scratch, '.ollama/models');
    for (const entry of await readdir(models, { recursive: true, withFileTypes: true })) {
      const path = join(entry.parentPath, entry.name);
      if (entry.isFile()) await store.put(relative(models, path), await readFile(path));
    }
  };
  const answersIn = async (commands: string): Promise<string[]> => {
    const printed = await run(`${serving.trim()} >serve.log 2>&1 &\nready\n${commands}`);
    return [...printed.matchAll(/"response":" ?(.*?)"/g)].map(([, answer = '']) => answer);
  };

  await upload(OLD);
  await follow(folder, publish, env);
  await upload(NEW);
  t.deepEqual(await answersIn(`ask\n${publish}ask`), [OLD, OLD]);
  t.deepEqual(await answersIn('ask'), [NEW]);
});
