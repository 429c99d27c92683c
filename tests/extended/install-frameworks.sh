#!/usr/bin/env bash
# Installs frameworks of training and formats of tables into .cache/hub-libraries, beside its PyTorch.
# Prints SKIPPED with the reason, and still exits 0, where that is impossible: their tests are then
# declared skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
source tests/extended/support/from-pypi.sh

home=$PWD/.cache/hub-libraries
packages=(lightning==2.6.6 tensorboard==2.22.0 webdataset==1.0.2 'ray[data]==2.61.0' zarr==3.1.6
  pylance==15.0.0 deltalake==1.8.0)

[ -x "$home/bin/transformers" ] || tests/extended/install-hub-libraries.sh
[ -x "$home/bin/transformers" ] && from_pypi "$home" "${packages[@]}" || exit 0
