/** The release of this code. `npm version` copies it from package.json. */
export const VERSION = '0.10.0';
