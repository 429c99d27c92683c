/**
 * Removes secrets from log lines: fields with the name of a secret, credentials inside text, and
 * the cluster's own secrets wherever they appear. Also limits the length of text.
 */
import type { LogFields } from '../../base/logger.ts';
import { REDACTED, withoutCredentials } from '../../stores/secret-text.ts';

/** Shorter values would be found in ordinary words. */
const SECRET_MIN_LENGTH = 8;

/** Longest text of one field or message, in UTF-16 code units. */
export const TEXT_MAX_LENGTH = 4_096;

/**
 * `PLACE_NAME` lists the exceptions: fields such as `secretFile`, `tokenPath` or `accessKeyIdName`
 * name a place and are not secret.
 */
const SECRET_NAME =
  /authorization|token|secret|signature|password|passphrase|credential|cookie|accesskey/i;
const PLACE_NAME = /(?:file|path|name|count|bytes|ms)$/i;

/**
 * Text of any length without these secrets, as they are and as JSON and URLs contain them, and without
 * credentials inside text. Secrets under 8 characters are ignored.
 */
export function withoutSecrets(text: string, secrets: readonly string[]): string {
  let clean = text;
  for (const secret of secrets.filter(({ length }) => length >= SECRET_MIN_LENGTH)) {
    const forms = [secret, JSON.stringify(secret).slice(1, -1), encodeURIComponent(secret)];
    for (const form of new Set(forms)) clean = clean.replaceAll(form, REDACTED);
  }
  return withoutCredentials(clean);
}

export class Redactor {
  readonly #secrets: readonly string[];

  /**
   * @param secrets values to remove wherever they appear; values under 8 characters are ignored.
   */
  constructor(secrets: readonly string[] = []) {
    this.#secrets = secrets.filter((secret) => secret.length >= SECRET_MIN_LENGTH);
  }

  fields(fields: LogFields): LogFields {
    const kept: Record<string, string | number | boolean | undefined> = {};
    for (const [name, value] of Object.entries(fields)) {
      if (SECRET_NAME.test(name) && !PLACE_NAME.test(name)) kept[name] = REDACTED;
      else kept[name] = typeof value === 'string' ? this.text(value) : value;
    }
    return kept;
  }

  text(text: string): string {
    let clean = text;
    for (const secret of this.#secrets) {
      if (clean.includes(secret)) clean = clean.replaceAll(secret, REDACTED);
    }
    // Why: long text is cut to bound the work. Twice the final length, so that a credential near
    // the final cut is still complete and recognised.
    clean = clean.slice(0, 2 * TEXT_MAX_LENGTH);
    clean = withoutCredentials(clean);
    const excess = text.length - TEXT_MAX_LENGTH;
    return clean.length > TEXT_MAX_LENGTH
      ? `${clean.slice(0, TEXT_MAX_LENGTH)}... (${excess} more)`
      : clean;
  }
}
