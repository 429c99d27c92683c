/** The path of a request for a file: the part up to its revision, and its name. Serving threads match it too. */
import { TYPE_PREFIX } from '../../stores/hub/kind.ts';

export const RESOLVE = new RegExp(`^(/hf/${TYPE_PREFIX}?[^/]+/[^/]+/resolve/[^/]+/)(.+)$`);
