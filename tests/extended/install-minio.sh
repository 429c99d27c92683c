#!/usr/bin/env bash
# Installs the MinIO server from conda-forge into .cache/minio. Prints SKIPPED with the reason, and still
# exits 0, where that is impossible: the tests that need it are then declared skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=support/from-debian.sh
source tests/extended/support/from-debian.sh

version=2025.01.20.14.49.07
home=$PWD/.cache/minio

if [ ! -x "$home/bin/minio" ]; then
  all_there micromamba || skip MinIO 'micromamba is not installed'
  rm -rf "$home"
  log=$(micromamba create --yes --quiet --prefix "$home" --channel conda-forge \
    "minio-server=$version" 2>&1) || skip MinIO "micromamba failed: $(tail -n 1 <<<"$log")"
fi
printf 'MinIO %s is installed\n' "$version"
