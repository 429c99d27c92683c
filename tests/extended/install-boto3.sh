#!/usr/bin/env bash
# Installs boto3 alone into .cache/boto3. Prints SKIPPED with the reason, and still exits 0, where that
# is impossible: the tests that need it are then declared skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
source tests/extended/support/from-pypi.sh

home=.cache/boto3

from_pypi "$home" boto3==1.44.5 || rm -rf "$home"
