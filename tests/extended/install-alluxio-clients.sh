#!/usr/bin/env bash
# Installs the Python clients of Alluxio, alluxio and alluxiofs, into .cache/alluxio-clients.
# Prints SKIPPED with the reason, and still exits 0, where that is impossible: the tests that need
# them are then declared skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
source tests/extended/support/from-pypi.sh

# 1.1.17 is also the newest release of alluxiofs.
home=.cache/alluxio-clients

from_pypi "$home" alluxiofs==1.1.17 alluxio==1.0.0 || exit 0
"$home/bin/python" -c 'import alluxio, alluxiofs' >/dev/null 2>&1 || {
  printf 'SKIPPED alluxio clients: the packages cannot be imported on this machine\n'
  rm -rf "$home"
}
