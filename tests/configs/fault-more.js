import everyChange from './every-change.js';
import fault from './fault.js';

export { coresOf } from './cores.js';

/** The fault stories that `npm cit` leaves to `.ci/run`. */
export default {
  ...fault,
  files: [...fault.files, ...everyChange.files.map((file) => `!${file}`)],
};
