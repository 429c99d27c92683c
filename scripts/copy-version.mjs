/** Copies the version of package.json into the files that need one of their own. `npm version` runs it. */
import { readFileSync, writeFileSync } from 'node:fs';

/** Each pattern matches the number itself. */
const PLACES = {
  'src/base/version.ts': /(?<=^export const VERSION = ').+(?=')/m,
  'deploy/kubernetes/ringload/Chart.yaml': /(?<=^(?:version|appVersion): ).+/gm,
  'python/src/ringload/__init__.py': /(?<=^__version__ = ").+(?=")/m,
};

const { version } = JSON.parse(readFileSync('package.json', 'utf8'));
for (const [file, pattern] of Object.entries(PLACES)) {
  writeFileSync(file, readFileSync(file, 'utf8').replace(pattern, version));
}
