/** The schema of a mount. Its paths, settings and rules come from the table of the kinds of stores. */
import * as z from 'zod';
import { anyOf, SETTING_NAMES, settingFault } from '../../stores/settings.ts';
import { kindOf, refusalOf, respelled, STORE_KINDS } from '../../stores/table.ts';
import type { MountSettings } from '../../ufs/mounts.ts';
import { PATH_MAX_BYTES, splitPath } from '../../ufs/path.ts';
import { hasSecret, SECRET_IN_PATH } from '../../stores/secret-text.ts';

export const MOUNT_PATHS = anyOf(STORE_KINDS.map(({ form }) => form));

const NAME = z.string().min(1).max(255);
const CREDENTIALS = z.discriminatedUnion('kind', [
  z.strictObject({ kind: z.literal('anonymous') }),
  z.strictObject({
    kind: z.literal('env'),
    accessKeyIdName: NAME,
    secretAccessKeyName: NAME,
    sessionTokenName: NAME.exactOptional(),
  }),
  z.strictObject({
    kind: z.literal('file'),
    accessKeyIdPath: z.string().min(1),
    secretAccessKeyPath: z.string().min(1),
    sessionTokenPath: z.string().min(1).exactOptional(),
  }),
  z.strictObject({ kind: z.literal('env-token'), tokenName: NAME }),
  z.strictObject({ kind: z.literal('file-token'), tokenPath: z.string().min(1) }),
]);

/** Another spelling becomes the canonical path. */
export const mountPath = z
  .string()
  .max(PATH_MAX_BYTES)
  .overwrite(respelled)
  .superRefine((path, context) => {
    const message = pathRule(path);
    if (message !== undefined) context.addIssue({ code: 'custom', message, continue: false });
  });

function pathRule(path: string): string | undefined {
  const refusal = refusalOf(path);
  if (refusal !== undefined) return `it ${refusal}`;
  if (hasSecret(path)) return `it ${SECRET_IN_PATH}`;
  const kind = kindOf(path);
  const parts = splitPath(path);
  if (!kind || !parts) return `expected ${MOUNT_PATHS}`;
  const fault = kind.pathFault({ ...parts, key: parts.key.replace(/\/$/, '') });
  return fault === undefined ? undefined : `it ${fault}; expected ${kind.form}`;
}

const settings = Object.fromEntries(
  SETTING_NAMES.map((name) => [
    name,
    (name === 'credentials' ? CREDENTIALS : z.unknown()).exactOptional(),
  ]),
);

type Mount = MountSettings & { readonly path: string };

export const mount = (
  z.strictObject({ path: mountPath, ...settings }) as z.ZodType<Mount>
).superRefine((given, context) => {
  const kind = kindOf(given.path);
  const fault = kind && settingFault(kind, given);
  if (!fault) return;
  context.addIssue({ code: 'custom', message: fault.rule, path: fault.name ? [fault.name] : [] });
});
