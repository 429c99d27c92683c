#!/usr/bin/env bash
# Installs the Python libraries that docs/guide/python.md shows beside the package ringload, into
# .cache/python-package. Prints SKIPPED with the reason, and still exits 0, where that is impossible:
# the tests that need them are then declared skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
source tests/extended/support/from-pypi.sh

tests/extended/install-python-package.sh
home=.cache/python-package
# This boto3 goes with the botocore that s3fs asks for.
libraries=(s3fs==2026.9.0 boto3==1.43.117 pandas pyarrow polars==2.1.0 obstore==0.12.1 smart_open
  duckdb==1.5.5 duckdb-extension-httpfs==1.5.5)

rm -f "$home/readers"
[ -x "$home/bin/pip" ] && from_pypi "$home" "${libraries[@]}" || exit 0
touch "$home/readers"
