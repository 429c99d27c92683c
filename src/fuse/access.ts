/** What a process of a mount shows to the peers, and whom it trusts. */
import { readFileSync } from 'node:fs';
import type { MountSettings } from './settings.ts';

/** The files are read anew by each call. */
export function accessOf(settings: MountSettings): Record<'token' | 'ca', string | undefined> {
  const token = textOf(settings.tokenFile)?.trim() ?? settings.token;
  return { token: token === '' ? undefined : token, ca: textOf(settings.caFile) };
}

function textOf(file: string | undefined): string | undefined {
  try {
    return file === undefined ? undefined : readFileSync(file, 'utf8');
  } catch {
    return undefined;
  }
}
