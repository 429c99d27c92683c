#!/usr/bin/env bash
# Installs Orbax and Spark, which commit their output by renaming directories, into .cache/committers.
# Prints SKIPPED with the reason, and still exits 0, where that is impossible: their tests are then
# declared skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
source tests/extended/support/from-pypi.sh

home=$PWD/.cache/committers
packages=(orbax-checkpoint==0.12.13 jax==0.10.2 pyspark==4.3.0)

skip() {
  printf 'SKIPPED %s: %s\n' "${packages[*]}" "$1"
  exit 0
}

command -v java >/dev/null || skip 'Spark needs Java 17 or newer'
from_pypi "$home" "${packages[@]}" || exit 0
