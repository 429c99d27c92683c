/** The schema of a mount. Its paths, settings and rules come from the table of the kinds of stores. */
import * as z from 'zod';
import {
  anyOf,
  expectedOf,
  SETTING_NAMES,
  settingFault,
  settingsNamed,
} from '../../../stores/settings.ts';
import { kindOf, refusalOf, respelled, STORE_KINDS } from '../../../stores/table.ts';
import type { MountSettings } from '../../../stores/mounts.ts';
import { PATH_MAX_BYTES, splitPath } from '../../../stores/path.ts';
import { hasSecret, SECRET_IN_PATH } from '../../../stores/secret-text.ts';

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

/** What all kinds with this setting take together. The kind of the mount checks the rest. */
function typeOf(name: string): z.ZodType {
  const forms = settingsNamed(name);
  const error = `expected ${anyOf([...new Set(forms.map(expectedOf))])}`;
  if (forms.some((form) => 'pattern' in form)) return z.string({ error });
  const values = [...new Set(forms.flatMap((form) => ('values' in form ? form.values : [])))];
  if (values.length === 0) return z.boolean({ error });
  return z.literal(values, { error });
}

const settings = Object.fromEntries(
  SETTING_NAMES.map((name) => [
    name,
    (name === 'credentials' ? CREDENTIALS : typeOf(name)).exactOptional(),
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
