#!/usr/bin/env bash
# Builds the Python package as a wheel and installs it into .cache/python-package, with pytest, linter,
# type checker and DuckDB. Prints SKIPPED with the reason, and still exits 0, where that is impossible: its
# tests are then declared skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
source tests/extended/support/from-pypi.sh

home=.cache/python-package

skip() {
  printf 'SKIPPED python package: %s\n' "$1"
  rm -rf "$home"
  exit 0
}

command -v python3 >/dev/null || skip 'python3 is not installed'
# `install-torch.sh` uses this pip.
from_pypi "$home" pip pytest==9.2.0 ruff==0.17.8 mypy==2.5.0 duckdb==1.5.5 || skip 'its tools are missing'
# A package that cannot be built is a fault of the package: this is no reason to skip.
uv_install "$home" --reinstall-package ringload ./python
printf 'installed the package ringload\n'
