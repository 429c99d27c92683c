#!/usr/bin/env bash
# Installs programs that write through a folder into .cache/folder-programs: Python libraries, and the
# exerciser fsx. Prints SKIPPED with the reason, and still exits 0, where that is impossible: their tests
# are then declared skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
source tests/extended/support/from-pypi.sh

home=$PWD/.cache/folder-programs
packages=(datasets==5.2.0 filelock h5py lmdb numpy)

skip() {
  printf 'SKIPPED fsx: %s\n' "$1"
  exit 0
}

from_pypi "$home" "${packages[@]}" || exit 0
if [ ! -x "$home/bin/fsx" ]; then
  command -v cargo >/dev/null || skip 'cargo is not installed'
  log=$(cargo install --quiet --locked --debug --root "$home" fsx@0.3.2 2>&1) ||
    skip "cargo install failed: $(tail -n 1 <<<"$log")"
fi
printf 'installed fsx\n'
