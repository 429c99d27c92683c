/**
 * Loaded into each test file: leaves ava's frames out of stacks. Its TAP reporter prints the first frame,
 * unless it finds the file's own name, which a source map or a joined file hides.
 */
const prepare = Error.prepareStackTrace.bind(Error);
const isOwn = (frame) => !frame.getFileName()?.includes('/node_modules/ava/');
Error.prepareStackTrace = (error, frames) => prepare(error, frames.filter(isOwn));
