/** Changes of principals. In the access file they keep everything else, comments included. */
import { isMap, isSeq, type Document, type YAMLMap } from 'yaml';
import { invalidArgument } from '../base/errors.ts';
import { LIMIT_NAMES, type PrincipalLimits } from '../base/model/principal-limits.ts';
import { ROLES, type Principal } from '../read/rights/principal.ts';
import { NAME_RULE, openAccessDocument, PRINCIPAL_NAME } from './access-file.ts';
import type { AccessEntry } from './access-list.ts';
import { limitTexts } from './file-limits.ts';
import { PATH_FIELDS, rightsOf, rightsText, type Rights, type StatedRights } from './rights.ts';

/** What a command says about a principal. */
export interface Stated {
  readonly name: string;
  readonly rights: StatedRights;
  readonly limits?: PrincipalLimits;
}

/** A new principal needs rights. Of a known one, rights and limits must be those that it has. */
export interface Credential extends Stated {
  /** The item to add: `sha256:…` to `tokens`, or `id:secret` to `keys`. */
  readonly field: 'tokens' | 'keys';
  readonly item: string;
}

/**
 * Adds a token or a key pair.
 * @param bytes the file so far; empty for a new one
 * @param file its name in messages
 * @returns the new text of the file
 * @throws config_invalid for a broken file; invalid_argument when the credential does not fit to it
 */
export function withCredential(bytes: Uint8Array, file: string, added: Credential): string {
  const { name, rights, limits = {}, field, item } = added;
  const { entries, document } = openAccessDocument(bytes, file);
  const known = entries.find((entry) => entry.name === name);
  rightsForCredential(known, added, file);
  if (known) {
    const fields = fieldsOf(document, name);
    const list = fields.get(field, true);
    if (isSeq(list)) list.add(document.createNode(item));
    else fields.set(field, document.createNode([...itemsOf(known, field), item]));
  } else {
    const entry = { name, ...rights, ...Object.fromEntries(limitTexts(limits)), [field]: [item] };
    if (!isSeq(document.contents)) document.contents = document.createNode([]);
    document.add(document.createNode(entry));
  }
  return textOf(document);
}

/**
 * Replaces the rights of a principal, if any are stated, and the stated limits.
 * @param hasAllPaths a role without paths is for all paths, and not for those that the principal has
 * @throws as {@link withCredential}
 */
export function withRights(
  bytes: Uint8Array,
  file: string,
  { name, rights, limits = {} }: Stated,
  hasAllPaths = false,
): { readonly text: string; readonly before: Rights; readonly after: Rights } {
  const { entries, document } = openAccessDocument(bytes, file);
  const before = entries.find((entry) => entry.name === name);
  if (!before) {
    const remedy = "'ringload access token' and 'ringload access key' add one";
    throw invalidArgument(`${file} has no principal ${JSON.stringify(name)}: ${remedy}`);
  }
  const fields = fieldsOf(document, name);
  const stated = hasAllPaths ? rights : completed(rights, before);
  const after = stated ? rightsOf(stated) : before;
  for (const field of stated ? (['role', ...PATH_FIELDS] as const) : []) {
    const value = stated?.[field];
    if (value === undefined) fields.delete(field);
    else fields.set(field, typeof value === 'string' ? value : document.createNode(value));
  }
  for (const [limit, text] of limitTexts(limits)) fields.set(limit, text);
  return { text: textOf(document), before, after };
}

/**
 * Those of the principal that gets a further token, or its first one.
 * @param where it is, for messages
 * @throws invalid_argument
 */
export function rightsForCredential(
  known: Principal | undefined,
  stated: Stated,
  where: string,
): Rights {
  const { name, rights } = stated;
  if (!PRINCIPAL_NAME.test(name))
    throw invalidArgument(`name ${JSON.stringify(name)} must be ${NAME_RULE}`);
  if (known) checkSame(known, stated, where);
  else if (rights.role === undefined && !rights.read && !rights.load)
    throw invalidArgument(
      `--role is missing, because ${name} is new in ${where}: ${ROLES.join(', ')}`,
    );
  return known ?? rightsOf(rights);
}

/** As {@link withRights} changes them. Undefined: none are stated. @throws invalid_argument */
export function rightsAfter(
  before: Rights,
  rights: StatedRights,
  hasAllPaths: boolean,
): Rights | undefined {
  const stated = hasAllPaths ? rights : completed(rights, before);
  return stated && rightsOf(stated);
}

/** A role alone keeps the principal's paths, and paths alone keep its role. Undefined: nothing is stated. */
function completed(stated: StatedRights, known: Rights): StatedRights | undefined {
  const { role, paths, read, load } = stated;
  if (read ?? load) return stated;
  if (role === undefined) return paths && { ...(!known.loadPaths && { role: known.role }), paths };
  return { ...(known.paths && { paths: known.paths }), ...stated };
}

/** A further token must not change the rights of the earlier ones by mistake. */
function checkSame(known: Principal, { name, rights, limits = {} }: Stated, file: string): void {
  const remedy = "'ringload access set' changes that";
  const other = LIMIT_NAMES.find((each) => each in limits && limits[each] !== known.limits?.[each]);
  if (other) throw invalidArgument(`${name} has another ${other} in ${file}: ${remedy}`);
  const stated = completed(rights, known);
  if (stated && rightsText(rightsOf(stated)) !== rightsText(known))
    throw invalidArgument(`${name} has the role ${rightsText(known)} in ${file}: ${remedy}`);
}

/** For a principal that the file has. */
function fieldsOf({ contents }: Document, name: string): YAMLMap {
  const items = isSeq(contents) ? contents.items : [];
  return items.find((each) => isMap(each) && each.get('name') === name) as YAMLMap;
}

function itemsOf({ tokenHashes, keys }: AccessEntry, field: Credential['field']): string[] {
  if (field === 'tokens') return tokenHashes.map((hash) => `sha256:${hash}`);
  return [...keys].map((pair) => pair.join(':'));
}

function textOf(document: Document): string {
  return document.toString({ lineWidth: 0, indentSeq: false });
}
