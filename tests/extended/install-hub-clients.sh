#!/usr/bin/env bash
# Installs the clients of the Hugging Face hub from PyPI into .cache/hub-clients. Prints SKIPPED with
# the reason, and still exits 0, where that is impossible: their tests are then declared skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
source tests/extended/support/from-pypi.sh

home=.cache/hub-clients
packages=(huggingface_hub==2.8.0 transformers==5.27.1 safetensors==0.8.0 numpy==2.4.6)

from_pypi "$home" "${packages[@]}" || exit 0
