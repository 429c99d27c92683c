#!/usr/bin/env bash
# Installs programs that write through a folder into .cache/folder-programs: Python libraries, and the
# exerciser fsx. Prints SKIPPED with the reason, and still exits 0, where that is impossible: their tests
# are then declared skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

home=$PWD/.cache/folder-programs
packages=(datasets==5.2.0 filelock h5py lmdb numpy)

skip() {
  printf 'SKIPPED %s fsx: %s\n' "${packages[*]}" "$1"
  exit 0
}

[ -x "$home/bin/pip" ] || python3 -m venv "$home" >/dev/null 2>&1 || skip 'python3 -m venv failed'
log=$("$home/bin/pip" install --quiet --no-compile --disable-pip-version-check --no-input "${packages[@]}" 2>&1) ||
  skip "pip install failed: $(tail -n 1 <<<"$log")"
if [ ! -x "$home/bin/fsx" ]; then
  command -v cargo >/dev/null || skip 'cargo is not installed'
  log=$(cargo install --quiet --locked --debug --root "$home" fsx@0.3.2 2>&1) ||
    skip "cargo install failed: $(tail -n 1 <<<"$log")"
fi
printf 'installed %s fsx\n' "${packages[*]}"
