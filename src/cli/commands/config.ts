/**
 * `config check` and `config show`: show the configuration with which a peer would start, and the
 * source of each value.
 */
import { readEnv } from '../../config/sources/env-source.ts';
import { loadConfig, type LoadedConfig } from '../../config/load.ts';
import { checkTlsFiles } from '../../config/tls.ts';
import type { CommandInput } from '../input.ts';
import type { CliContext } from '../context.ts';
import { printable, tableLines } from '../format.ts';
import { serverFlags } from './server-options.ts';

export async function runConfigCheck(context: CliContext, input: CommandInput): Promise<number> {
  const { config, configPath, preset } = await load(input);
  await checkTlsFiles(config);
  const file = configPath ?? null;
  const source = configPath === undefined ? 'no file' : `file ${printable(configPath)}`;
  await context.print({ valid: true, file, preset }, () => [
    `the configuration is valid (${source})`,
  ]);
  return 0;
}

export async function runConfigShow(context: CliContext, input: CommandInput): Promise<number> {
  const loaded = await load(input);
  const withOrigin = input.flag('origin');
  const settings = loaded.describeOrigins();
  const shown = withOrigin ? settings : settings.map(({ key, value }) => ({ key, value }));
  const rows = settings.map(({ key, value, origin }) => [
    key,
    printable(value === '' ? '-' : value),
    ...(withOrigin ? [printable(origin)] : []),
  ]);
  const columns = ['SETTING', 'VALUE', ...(withOrigin ? ['ORIGIN'] : [])];
  const { configPath: file = null, preset } = loaded;
  await context.print({ file, preset, settings: shown }, () => tableLines(columns, rows));
  return 0;
}

async function load(input: CommandInput): Promise<LoadedConfig> {
  return loadConfig({ flags: serverFlags(input), env: readEnv() });
}
