#!/usr/bin/env bash
# Installs version 2 of the AWS CLI from conda-forge into .cache/aws-cli. Prints SKIPPED with the reason, and
# still exits 0, where that is impossible: its tests are then declared skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=support/from-debian.sh
source tests/extended/support/from-debian.sh

version=2.36.47
home=$PWD/.cache/aws-cli

if ! compgen -G "$home/conda-meta/awscli-$version-*" >/dev/null; then
  all_there micromamba || skip 'AWS CLI 2' 'micromamba is not installed'
  log=$(micromamba create --yes --quiet --prefix "$home" --channel conda-forge "awscli=$version" 2>&1) ||
    skip 'AWS CLI 2' "micromamba failed: $(tail -n 1 <<<"$log")"
fi
printf 'AWS CLI %s is installed\n' "$version"
