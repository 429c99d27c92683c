/** The native CRC32C: about 5 GB per CPU-second, a hundred times a table in JavaScript. */
import { crc32c } from '@node-rs/crc32';

import type { Crc32c } from '../../segment-cache.ts';

export const nativeCrc32c: Crc32c = (bytes, initial) => crc32c(bytes, initial);
