/** What a peer takes from this folder. */
import { Compat, type CompatOptions } from '../compat.ts';
import { OLD_RULES } from '../old-log.ts';
import { openOldFiles } from './old-files.ts';
import { jobPositions } from '../old-loads.ts';

export const COMPAT = {
  rules: OLD_RULES,
  jobPositions,
  open: (dataDir: string, parts: Omit<CompatOptions, 'files'>): Compat =>
    new Compat({ ...parts, files: openOldFiles(dataDir, parts.logger) }),
};
