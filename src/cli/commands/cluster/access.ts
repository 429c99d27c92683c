/** `access token|key|set`: adds a token or a key pair, or changes rights: in an access file, or in the cluster. */
import { randomBytes } from 'node:crypto';
import { chmod, chown, realpath, rename, stat, writeFile } from 'node:fs/promises';
import { hashOf } from '../../../auth/access-list.ts';
import { accessPath } from '../../../auth/access-file.ts';
import {
  withCredential,
  withRights,
  type Credential,
  type Stated,
} from '../../../auth/edit-access-file.ts';
import { newKeyPair, newToken } from '../../../auth/credentials.ts';
import { addToCluster, setInCluster } from './users.ts';
import { PATH_FIELDS, rightsText } from '../../../auth/rights.ts';
import { ROLES } from '../../../read/rights/principal.ts';
import { invalidArgument, RingloadError, toRingloadError } from '../../../base/errors.ts';
import { exists, readPrivateFile } from '../../../admin/config/sources/files.ts';
import type { CliContext } from '../../context.ts';
import { printable, systemWords } from '../../text/format.ts';
import type { CommandInput } from '../../input.ts';
import { LIMIT_NAMES, parseLimit } from '../../../base/model/principal-limits.ts';

export async function runAccessToken(context: CliContext, input: CommandInput): Promise<number> {
  const [stated, file] = [statedIn(input), fileOf(context, input)];
  if (file === '') {
    const made = await addToCluster(context, input, stated, 'token');
    await context.print(made, () => [made.token ?? '']);
    return 0;
  }
  const token = newToken(randomBytes);
  await add(context, file, { ...stated, field: 'tokens', item: `sha256:${hashOf(token)}` });
  await context.print({ name: stated.name, token, file }, () => [token]);
  return 0;
}

export async function runAccessKey(context: CliContext, input: CommandInput): Promise<number> {
  const [stated, file] = [statedIn(input), fileOf(context, input)];
  const made = file === '' ? await addToCluster(context, input, stated, 'key') : undefined;
  const { id, secret } = made
    ? { id: made.id, secret: made.secretAccessKey ?? '' }
    : newKeyPair(randomBytes);
  if (!made) await add(context, file, { ...stated, field: 'keys', item: `${id}:${secret}` });
  const pair = { name: stated.name, accessKeyId: id, secretAccessKey: secret };
  await context.print({ ...pair, ...(made ?? { file }) }, () => [
    `AWS_ACCESS_KEY_ID=${id}`,
    `AWS_SECRET_ACCESS_KEY=${secret}`,
  ]);
  return 0;
}

export async function runAccessSet(context: CliContext, input: CommandInput): Promise<number> {
  const stated = statedIn(input);
  const { name, rights, limits = {} } = stated;
  const [file, hasAllPaths] = [fileOf(context, input), input.flag('allPaths')];
  if (hasAllPaths && (rights.role === undefined || rights.paths))
    throw invalidArgument('--all-paths needs --role, and does not go with --path');
  if (Object.keys({ ...rights, ...limits }).length === 0)
    throw invalidArgument('nothing to set: give --role, --path, --read, --load or a limit');
  if (file === '') return setInCluster(context, input, stated);
  const bytes = await readPrivateFile(file, '--file');
  const { text, before, after } = withRights(bytes, file, stated, hasAllPaths);
  await replace(file, text, false);
  context.terminal.message(`changed ${file}: copy it to every peer`);
  const { role, paths, loadPaths } = after;
  const [was, is] = [rightsText(before), rightsText(after)];
  await context.print({ name, role, paths, loadPaths, file }, () => [
    printable(`${name} has the role ${is}${was === is ? '' : ` (before: ${was})`}`),
  ]);
  return 0;
}

/** Empty: the command is for the cluster. */
function fileOf(context: CliContext, input: CommandInput): string {
  const file = input.text('file') ?? context.env['RINGLOAD_ACCESS_FILE'] ?? '';
  const flag = ['label', 'expires', 'secretFile'].find((name) => input.text(name) !== undefined);
  if (file === '' || flag === undefined) return file;
  throw invalidArgument(
    `--${flag.replace('File', '-file')} is for the users of the cluster, and not for the access file ${file}`,
  );
}

async function add(context: CliContext, file: string, credential: Credential): Promise<void> {
  const isNew = !(await exists(file));
  const before = isNew ? new Uint8Array() : await readPrivateFile(file, '--file');
  await replace(file, withCredential(before, file, credential), isNew);
  context.terminal.message(`${isNew ? 'created' : 'changed'} ${file}`);
}

function statedIn(input: CommandInput): Stated {
  const name = input.argument(0);
  const text = input.text('role');
  const role = ROLES.find((known) => known === text?.toLowerCase());
  if (text !== undefined && role === undefined) {
    throw invalidArgument(`--role must be ${ROLES.join(', ')}, not '${text}'`);
  }
  const lists = PATH_FIELDS.flatMap((field) => {
    const flag = field === 'paths' ? 'path' : field;
    const paths = input.list(flag).map((path) => {
      try {
        return accessPath(path);
      } catch (thrown) {
        throw invalidArgument(`--${flag}: ${toRingloadError(thrown).message}`);
      }
    });
    return paths.length > 0 ? [[field, paths] as const] : [];
  });
  const limits = LIMIT_NAMES.flatMap((limit) => {
    const given = input.text(limit);
    const flag = `--max-${limit.slice('max'.length).toLowerCase()}`;
    return given === undefined ? [] : [[limit, parseLimit(limit, given, flag)] as const];
  });
  const rights = { ...(role !== undefined && { role }), ...Object.fromEntries(lists) };
  return { name, rights, limits: Object.fromEntries(limits) };
}

/** A peer that reads the file meanwhile gets the old or the new text. Mode and owner stay. */
async function replace(file: string, text: string, isNew: boolean): Promise<void> {
  try {
    const path = isNew ? file : await realpath(file);
    const draft = `${path}.new`;
    await writeFile(draft, text, { mode: 0o600 });
    if (!isNew) {
      const { uid, gid, mode } = await stat(path);
      await chown(draft, uid, gid);
      await chmod(draft, mode);
    }
    await rename(draft, path);
  } catch (cause) {
    const message = `write ${file}: ${systemWords(cause)}`;
    throw new RingloadError('config_invalid', message, { cause });
  }
}
