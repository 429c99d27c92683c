#!/usr/bin/env bash
# Installs the clients of the Hugging Face hub from PyPI into .cache/hub-clients. Prints SKIPPED with
# the reason, and still exits 0, where that is impossible: their tests are then declared skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

home=.cache/hub-clients
packages=(huggingface_hub==2.8.0 transformers==5.27.1 safetensors==0.8.0 numpy==2.4.6)

skip() {
  printf 'SKIPPED %s: %s\n' "${packages[*]}" "$1"
  exit 0
}

command -v python3 >/dev/null || skip 'python3 is not installed'
[ -x "$home/bin/pip" ] || python3 -m venv "$home" >/dev/null 2>&1 ||
  skip 'python3 -m venv failed (is python3-venv installed?)'
log=$("$home/bin/pip" install --quiet --no-compile --disable-pip-version-check --no-input "${packages[@]}" 2>&1) ||
  skip "pip install failed: $(tail -n 1 <<<"$log")"
printf 'installed %s\n' "${packages[*]}"
