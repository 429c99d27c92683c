/** The config with which `run-tests.mjs` gives ava one file of a suite. Ava's main process loads it. */
import TapReporter from '../node_modules/ava/lib/reporters/tap.js';

const FRAMES_SHOWN = 5;
const FOREIGN_FRAME = /node_modules\/ava\/|\(?node:internal\//;

// Of a stack the reporter prints one frame. It finds the test's only where no source map or joined file
// gives that another name, so it gets all frames that are not ava's as one.
const { consumeEvent } = Object.getOwnPropertyDescriptors(TapReporter.prototype);
TapReporter.prototype.consumeEvent = function (event) {
  if (event.err?.stack)
    Object.assign(event.err, { stack: ownFrames(event.err.stack), source: null });
  consumeEvent.value.call(this, event);
};

function ownFrames(stack) {
  const lines = stack.split('\n');
  const frames = lines.filter((line) => /^\s*at /.test(line) && !FOREIGN_FRAME.test(line));
  const shown = frames.slice(0, FRAMES_SHOWN).map((frame) => frame.trim().replace(/^at /, ''));
  return `${lines[0]}\n    at ${shown.join(' ← ')}`;
}

export default { ...JSON.parse(process.env.AVA_ONE_FILE), explicitlyForwardNodeArguments: false };
