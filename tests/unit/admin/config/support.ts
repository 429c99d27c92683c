/** Loads a configuration from text, in a folder of its own, untouched by the host's files. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { RingloadError } from '../../../../src/base/errors.ts';
import {
  type ConfigSources,
  type LoadedConfig,
  loadConfig,
} from '../../../../src/admin/config/load.ts';
import { testFolder } from '../../../support/temp-folder.ts';

export interface Given extends ConfigSources {
  /** Content of the file `ringload.yaml`. */
  readonly yaml?: string | Uint8Array;
}

export async function load(t: ExecutionContext, given: Given = {}): Promise<LoadedConfig> {
  const { yaml, ...sources } = given;
  if (yaml === undefined) return loadConfig({ searchPaths: [], ...sources });
  const configPath = join((await testFolder(t)).path, 'ringload.yaml');
  await writeFile(configPath, yaml);
  return loadConfig({ configPath, ...sources });
}

/** Asserts that the configuration is refused, with exit code 78, and returns the message. */
export async function refused(t: ExecutionContext, given: Given): Promise<string> {
  const error = await t.throwsAsync(load(t, given), { instanceOf: RingloadError });
  t.is(error.code, 'config_invalid');
  t.is(error.exitCode, 78);
  return error.message;
}
