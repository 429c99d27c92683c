/** `access token|key|set`: adds a token or a key pair to the access file, or changes rights in it. */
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
import { PATH_FIELDS, rightsText } from '../../../auth/rights.ts';
import { ROLES } from '../../../read/rights/principal.ts';
import { invalidArgument, RingloadError, toRingloadError } from '../../../base/errors.ts';
import { exists, readPrivateFile } from '../../../admin/config/sources/files.ts';
import type { CliContext } from '../../context.ts';
import { printable, systemWords } from '../../text/format.ts';
import type { CommandInput } from '../../input.ts';
import { LIMIT_NAMES, parseLimit } from '../../../base/model/principal-limits.ts';

const TOKEN_BYTES = 32;
const KEY_ID_BYTES = 9;
const KEY_SECRET_BYTES = 30;

export async function runAccessToken(context: CliContext, input: CommandInput): Promise<number> {
  const token = `rl_${randomBytes(TOKEN_BYTES).toString('base64url')}`;
  const item = `sha256:${hashOf(token)}`;
  const entry = await add(context, input, { field: 'tokens', item });
  const name = input.argument(0);
  await context.print({ name, token, ...entry }, () => [token]);
  return 0;
}

export async function runAccessKey(context: CliContext, input: CommandInput): Promise<number> {
  const accessKeyId = `RL${randomBytes(KEY_ID_BYTES).toString('hex').toUpperCase()}`;
  const secretAccessKey = randomBytes(KEY_SECRET_BYTES).toString('base64url');
  const item = `${accessKeyId}:${secretAccessKey}`;
  const entry = await add(context, input, { field: 'keys', item });
  const name = input.argument(0);
  await context.print({ name, accessKeyId, secretAccessKey, ...entry }, () => [
    `AWS_ACCESS_KEY_ID=${accessKeyId}`,
    `AWS_SECRET_ACCESS_KEY=${secretAccessKey}`,
  ]);
  return 0;
}

export async function runAccessSet(context: CliContext, input: CommandInput): Promise<number> {
  const stated = statedIn(input);
  const { name, rights, limits = {} } = stated;
  const [file, hasAllPaths] = [fileOf(context, input), input.flag('allPaths')];
  if (file === '') throw invalidArgument('--file is missing: the access file to change');
  if (hasAllPaths && (rights.role === undefined || rights.paths))
    throw invalidArgument('--all-paths needs --role, and does not go with --path');
  if (Object.keys({ ...rights, ...limits }).length === 0)
    throw invalidArgument('nothing to set: give --role, --path, --read, --load or a limit');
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

function fileOf(context: CliContext, input: CommandInput): string {
  return input.text('file') ?? context.env['RINGLOAD_ACCESS_FILE'] ?? '';
}

/**
 * Adds the credential to the access file. Without a file, shows the lines for it: on stderr, so that
 * stdout has only the secret.
 */
async function add(
  context: CliContext,
  input: CommandInput,
  made: Pick<Credential, 'field' | 'item'>,
): Promise<{ readonly file?: string; readonly entry?: string }> {
  const credential = { ...statedIn(input), ...made };
  const file = fileOf(context, input);
  if (file === '') {
    const entry = withCredential(new Uint8Array(), 'the access file', credential);
    if (!context.json) context.terminal.error(`Add these lines to the access file:\n${entry}`);
    return { entry };
  }
  const isNew = !(await exists(file));
  const before = isNew ? new Uint8Array() : await readPrivateFile(file, '--file');
  await replace(file, withCredential(before, file, credential), isNew);
  context.terminal.message(`${isNew ? 'created' : 'changed'} ${file}`);
  return { file };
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
