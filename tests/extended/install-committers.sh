#!/usr/bin/env bash
# Installs Orbax and Spark, which commit their output by renaming directories, into .cache/committers.
# Prints SKIPPED with the reason, and still exits 0, where that is impossible: their tests are then
# declared skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

home=$PWD/.cache/committers
packages=(orbax-checkpoint==0.12.13 jax==0.10.2 pyspark==4.3.0)

skip() {
  printf 'SKIPPED %s: %s\n' "${packages[*]}" "$1"
  exit 0
}

command -v java >/dev/null || skip 'Spark needs Java 17 or newer'
[ -x "$home/bin/pip" ] || python3 -m venv "$home" >/dev/null 2>&1 || skip 'python3 -m venv failed'
log=$("$home/bin/pip" install --quiet --no-compile --disable-pip-version-check --no-input "${packages[@]}" 2>&1) ||
  skip "pip install failed: $(tail -n 1 <<<"$log")"
printf 'installed %s\n' "${packages[*]}"
