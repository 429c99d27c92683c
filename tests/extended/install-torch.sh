#!/usr/bin/env bash
# Installs PyTorch beside the package ringload, into .cache/python-package: 6 GB, because
# the wheel of Linux brings the libraries of GPUs.
# Prints SKIPPED with the reason, and still exits 0, where that is
# impossible: the tests that need it are then declared skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

needed_kib=$((12 * 1024 * 1024))

skip() {
  printf 'SKIPPED torch: %s\n' "$1"
  exit 0
}

tests/extended/install-python-package.sh
pip=.cache/python-package/bin/pip
[ -x "$pip" ] || skip 'the Python package is not installed'
if ! "$pip" show --quiet torchdata 2>/dev/null; then
  [ "$(df --output=avail -k .cache | tail -n 1)" -ge "$needed_kib" ] || skip 'the disk has less than 12 GB left'
  log=$("$pip" install --quiet --no-cache-dir --disable-pip-version-check --no-input torch torchdata 2>&1) ||
    skip "pip install failed: $(tail -n 1 <<<"$log")"
fi
printf 'installed torch\n'
