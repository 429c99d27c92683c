#!/usr/bin/env bash
# Installs the libraries that run the hub's models and read its data sets into .cache/hub-libraries, with
# conda-forge's PyTorch for processors. Prints SKIPPED with the reason, and still exits 0, where that is
# impossible: their tests are then declared skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
source tests/extended/support/from-pypi.sh

home=$PWD/.cache/hub-libraries
packages=(huggingface_hub==2.8.0 transformers==5.27.1 sentence-transformers==6.3.0 datasets==5.2.0 accelerate==1.16.0)
packages+=(kernels==0.19.3)

skip() {
  printf 'SKIPPED %s: %s\n' "${packages[*]}" "$1"
  exit 0
}

if ! compgen -G "$home/conda-meta/torchvision-*" >/dev/null; then
  command -v micromamba >/dev/null || skip 'micromamba is not installed'
  log=$(micromamba create --yes --quiet --prefix "$home" --channel conda-forge python=3.11 pip pytorch-cpu torchvision 2>&1) ||
    skip "micromamba failed: $(tail -n 1 <<<"$log")"
fi
from_pypi "$home" "${packages[@]}" || exit 0
