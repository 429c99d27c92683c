#!/usr/bin/env bash
# Installs the Python libraries that write tables and arrays into .cache/table-libraries. Prints SKIPPED with
# the reason, and still exits 0, where that is impossible: their tests are then declared skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
source tests/extended/support/from-pypi.sh

home=.cache/table-libraries
packages=(deltalake==1.8.0 pylance==15.0.0 'pyiceberg[sql-sqlite]==0.12.0' xarray==2026.9.0 zarr==3.1.6
  s3fs==2026.9.0 pyarrow==27.0.0 pandas==3.1.2)

from_pypi "$home" "${packages[@]}" || rm -rf "$home"
