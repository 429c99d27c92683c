/** The config with which `run-tests.mjs` gives ava one file of a suite. */
export default {
  ...JSON.parse(process.env.AVA_ONE_FILE),
  explicitlyForwardNodeArguments: false,
  require: ['./scripts/own-frames.mjs'],
};
