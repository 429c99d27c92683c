/** `access list|revoke`, and the other commands of `access` without a file: they change the users of the cluster. */
import { readSecretFile } from '../../../admin/config/sources/files.ts';
import { secretTokenOf } from '../../../auth/credentials.ts';
import type { Stated } from '../../../auth/edit-access-file.ts';
import { limitTexts } from '../../../auth/file-limits.ts';
import { rightsText } from '../../../auth/rights.ts';
import { invalidArgument } from '../../../base/errors.ts';
import type { RingloadClient } from '../../../client/client.ts';
import type { NewCredential, UserView } from '../../../contract/values.ts';
import type { CliContext } from '../../context.ts';
import type { CommandInput } from '../../input.ts';
import { formatTime, printable, tableLines } from '../../text/format.ts';

async function usersOf(context: CliContext, input: CommandInput): Promise<RingloadClient['users']> {
  const file = input.text('secretFile');
  const secret = file === undefined ? undefined : await readSecretFile(file, '--secret-file');
  if (secret === '') throw invalidArgument(`--secret-file ${file} is empty`);
  const client = await context.connect(
    secret === undefined ? {} : { token: secretTokenOf(secret, Date.now()) },
  );
  return client.users;
}

function requestOf({
  name,
  rights,
  limits = {},
}: Stated): Parameters<RingloadClient['users']['set']>[0] {
  return { name, ...rights, ...Object.fromEntries(limitTexts(limits)) };
}

export async function addToCluster(
  context: CliContext,
  input: CommandInput,
  stated: Stated,
  kind: 'token' | 'key',
): Promise<NewCredential> {
  const [label, expires] = [input.text('label'), input.text('expires')];
  const about = {
    ...(label !== undefined && { label }),
    ...(expires !== undefined && { expires }),
  };
  const made = await (await usersOf(context, input)).add({ ...requestOf(stated), kind, ...about });
  const end =
    made.expiresAtMs === undefined ? '' : `, which expires at ${formatTime(made.expiresAtMs)}`;
  context.terminal.message(
    `${made.name} has the new ${kind === 'key' ? 'key pair' : kind} ${made.id}${end}`,
  );
  return made;
}

export async function setInCluster(
  context: CliContext,
  input: CommandInput,
  stated: Stated,
): Promise<number> {
  const users = await usersOf(context, input);
  const user = await users.set({ ...requestOf(stated), allPaths: input.flag('allPaths') });
  await context.print(user, () => [printable(`${user.name} has the role ${rightsText(user)}`)]);
  return 0;
}

export async function runAccessList(context: CliContext, input: CommandInput): Promise<number> {
  const list = await (await usersOf(context, input)).list();
  const credentials = list.users.flatMap(({ name, credentials: own }) =>
    own.map(({ id, kind, label = '', madeAtMs, expiresAtMs }) => [
      name,
      id,
      kind === 'key' ? 'key pair' : kind,
      formatTime(madeAtMs),
      expiresAtMs === undefined
        ? 'never'
        : `${formatTime(expiresAtMs)}${expiresAtMs <= Date.now() ? ' (expired)' : ''}`,
      printable(label),
    ]),
  );
  await context.print(list, () =>
    list.users.length === 0
      ? ["the cluster has no users: 'ringload access token NAME --role admin' makes one"]
      : [
          ...tableLines(['USER', 'IN', 'LIMITS', 'ROLES'], list.users.map(rowOf)),
          ...(credentials.length > 0
            ? ['', ...tableLines(['USER', 'ID', 'KIND', 'MADE', 'EXPIRES', 'LABEL'], credentials)]
            : []),
        ],
  );
  if (list.stale)
    context.terminal.message('ringload: no leader responds, so this list may be out of date');
  return 0;
}

function rowOf(user: UserView): string[] {
  const limits = Object.entries(user.limits).map((pair) => pair.join('='));
  return [
    user.name,
    user.inFile ? 'file' : 'cluster',
    limits.join(' ') || '-',
    printable(rightsText(user)),
  ];
}

export async function runAccessRevoke(context: CliContext, input: CommandInput): Promise<number> {
  const [name, id] = [input.argument(0), input.args[1]];
  if ((id === undefined) !== input.flag('all'))
    throw invalidArgument(
      `give either an id from 'ringload access list', or --all to remove ${name}`,
    );
  const revoked = await (
    await usersOf(context, input)
  ).revoke({ name, ...(id !== undefined && { id }) });
  await context.print(revoked, () => [
    id === undefined
      ? `${name} is removed; its schedules, pins and directories stay, and go to a new user of that name`
      : `${id} of ${name} is revoked`,
  ]);
  return 0;
}
