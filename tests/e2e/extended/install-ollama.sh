#!/usr/bin/env bash
# Installs conda-forge's Ollama for CPUs into .cache/ollama. It needs an environment of its own, because it crashes
# on the libraries of llama.cpp.
set -euo pipefail
# shellcheck source=support/from-conda.sh
source "$(dirname "${BASH_SOURCE[0]}")/support/from-conda.sh"

from_conda "$cache/ollama" 'ollama=0.24.0=cpu*'
