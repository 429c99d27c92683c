#!/usr/bin/env bash
# Installs what checks the files below deploy/: helm from conda-forge, and PyPI's
# kubernetes-validate, both into .cache/deploy-tools. Prints SKIPPED with the reason, and still exits 0,
# where that is impossible: the tests that need them are then declared skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=support/from-debian.sh
source tests/extended/support/from-debian.sh

helm=4.2.0
validate=1.37.0
home=$PWD/.cache/deploy-tools

if [ "$(cat "$home/.version" 2>/dev/null)" = "$helm $validate" ]; then
  printf 'helm %s and kubernetes-validate %s are installed\n' "$helm" "$validate"
else
  rm -rf "$home"
  all_there micromamba || skip helm 'micromamba is not installed'
  log=$(micromamba create --yes --quiet --prefix "$home/conda" --channel conda-forge "kubernetes-helm=$helm" 2>&1) ||
    skip helm "micromamba failed: $(tail -n 1 <<<"$log")"
  ln -s conda/bin/helm "$home/helm"
  python3 -m venv "$home/python" >/dev/null 2>&1 ||
    skip kubernetes-validate 'python3 -m venv failed (is python3-venv installed?)'
  log=$("$home/python/bin/pip" install --quiet --disable-pip-version-check --no-input \
    "kubernetes-validate==$validate" 2>&1) ||
    skip kubernetes-validate "pip install failed: $(tail -n 1 <<<"$log")"
  printf '%s' "$helm $validate" >"$home/.version"
  printf 'installed helm %s and kubernetes-validate %s\n' "$helm" "$validate"
fi
