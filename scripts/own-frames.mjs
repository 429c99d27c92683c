/**
 * Loaded into each test file: leaves ava's frames out of stacks. Its TAP reporter prints the first frame,
 * unless it finds the file's own name, which a source map or a joined file hides. It crashes at a stack
 * without a frame, such as that of a failed system call, so each stack gets one.
 */
const prepare = Error.prepareStackTrace.bind(Error);
const isOwn = (frame) => !frame.getFileName()?.includes('/node_modules/ava/');
Error.prepareStackTrace = (error, frames) => {
  const own = frames.filter(isOwn);
  return prepare(error, own) + (own.length === 0 ? '\n    at <anonymous>' : '');
};
