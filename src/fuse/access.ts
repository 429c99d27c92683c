/** What a process of a mount shows to the peers, and whom it trusts. */
import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import type { FuseSettings } from './settings.ts';

const TOKEN_CHECK_MS = 500;

export type AccessSettings = Pick<FuseSettings, 'token' | 'tokenFile' | 'caFile'>;

/** The files are read anew by each call. */
export function accessOf(settings: AccessSettings): Record<'token' | 'ca', string | undefined> {
  const token = textOf(settings.tokenFile)?.trim() ?? settings.token;
  return { token: token === '' ? undefined : token, ca: textOf(settings.caFile) };
}

/** As {@link accessOf}, with the token that `--token-file` has now. One that is being rewritten has none. */
export function followAccess(settings: AccessSettings, onNewToken: () => void) {
  const { tokenFile } = settings;
  const access = accessOf(settings);
  void (async () => {
    while (tokenFile !== undefined) {
      await delay(TOKEN_CHECK_MS, undefined, { ref: false });
      const token = (await readFile(tokenFile, 'utf8').catch(() => '')).trim();
      if (token === access.token || !/^[!-~]+$/.test(token)) continue;
      access.token = token;
      onNewToken();
    }
  })();
  return { token: () => access.token, ca: access.ca };
}

function textOf(file: string | undefined): string | undefined {
  try {
    return file === undefined ? undefined : readFileSync(file, 'utf8');
  } catch {
    return undefined;
  }
}
