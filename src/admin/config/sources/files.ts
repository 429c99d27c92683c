/**
 * Reads the configuration file and the secret files. No other file of `src/admin/config` touches the
 * disk.
 */
import { open, readFile, stat } from 'node:fs/promises';
import { decodeSavedText, textOf } from '../../../base/text/saved-text.ts';
import { configInvalid } from './layer.ts';

/**
 * Paths that are searched for a configuration file when none is named; the first existing file is
 * used.
 */
export function standardPaths(configHome: string | undefined, home: string | undefined): string[] {
  const userDir = configHome ?? (home === undefined ? undefined : `${home}/.config`);
  const system = '/etc/ringload/ringload.yaml';
  return userDir === undefined ? [system] : [`${userDir}/ringload/ringload.yaml`, system];
}

/** @throws config_invalid when the file cannot be read or is not UTF-8. */
export async function readConfigFile(path: string): Promise<string> {
  const text = await readIfExists(path);
  if (text === undefined)
    throw configInvalid(`read ${path}: there is no such file`, { file: path });
  return text;
}

/** Reads the first of `paths` that exists. @throws config_invalid when that file cannot be read. */
export async function findConfigFile(
  paths: readonly string[],
): Promise<{ path: string; text: string } | undefined> {
  for (const path of paths) {
    const text = await readIfExists(path);
    if (text !== undefined) return { path, text };
  }
  return undefined;
}

export async function exists(path: string): Promise<boolean> {
  return stat(path).then(
    () => true,
    () => false,
  );
}

async function readIfExists(path: string): Promise<string | undefined> {
  let content: Buffer;
  try {
    content = await readFile(path);
  } catch (error) {
    if (codeOf(error) === 'ENOENT' || codeOf(error) === 'ENOTDIR') return undefined;
    throw configInvalid(`read ${path}: ${codeOf(error)}`, { file: path }, error);
  }
  try {
    return decodeSavedText(content);
  } catch (error) {
    throw configInvalid(
      `read ${path}: it is neither UTF-8 nor UTF-16 with a byte order mark`,
      { file: path },
      error,
    );
  }
}

/** Reads a secret from its file and removes surrounding blanks. @throws as {@link readPrivateFile} */
export async function readSecretFile(path: string, key: string): Promise<string> {
  return textOf(await readPrivateFile(path, key)).trim();
}

/**
 * Refuses a file that other users may read: the mode must be 0600, or 0640 when root owns the file, as
 * in containers.
 * @param key the option that names the file.
 * @throws config_invalid
 */
export async function readPrivateFile(path: string, key: string): Promise<Buffer> {
  let file;
  try {
    file = await open(path, 'r');
  } catch (error) {
    throw configInvalid(`${key}: open ${path}: ${codeOf(error)}`, { key, file: path }, error);
  }
  try {
    const { mode, uid } = await file.stat();
    const forbidden = uid === 0 ? 0o027 : 0o077;
    if ((mode & forbidden) !== 0) {
      const shown = (mode & 0o777).toString(8).padStart(4, '0');
      const message = `${key}: ${path} has mode ${shown}, so other users can access it: set 0600`;
      throw configInvalid(message, { key });
    }
    return await file.readFile();
  } catch (error) {
    if (codeOf(error) === '') throw error;
    throw configInvalid(`${key}: read ${path}: ${codeOf(error)}`, { key, file: path }, error);
  } finally {
    await file.close();
  }
}

/** The system's error code, such as `ENOENT`; empty when the error did not come from the system. */
function codeOf(error: unknown): string {
  const code: unknown =
    error instanceof Error && 'errno' in error && 'code' in error ? error.code : '';
  return typeof code === 'string' ? code : '';
}
