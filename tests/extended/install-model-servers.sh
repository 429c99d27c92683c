#!/usr/bin/env bash
# Installs the loaders of model servers into .cache/model-servers, over the PyTorch of
# install-hub-libraries.sh, for their tests and for `npm run bench -- fuse`. Prints SKIPPED with the
# reason, and still exits 0, where that is impossible: their tests are then declared skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

home=.cache/model-servers
base=.cache/hub-libraries
streamer=0.17.0
packages=("runai-model-streamer==$streamer" "runai-model-streamer-s3==$streamer" fastsafetensors==0.5.0 litdata==0.2.78
  obstore==0.12.1 gguf==0.19.0)

skip() {
  printf 'SKIPPED %s: %s\n' "${packages[*]}" "$1"
  exit 0
}

[ -x "$base/bin/transformers" ] || tests/extended/install-hub-libraries.sh
[ -x "$base/bin/transformers" ] || skip 'PyTorch is not installed'
# Not uv, which would install another PyTorch beside that of the base.
[ -x "$home/bin/pip" ] || "$base/bin/python" -m venv --system-site-packages "$home"
log=$("$home/bin/pip" install --quiet --no-compile --disable-pip-version-check --no-input "${packages[@]}" 2>&1) ||
  skip "pip install failed: $(tail -n 1 <<<"$log")"
printf 'installed %s\n' "${packages[*]}"
