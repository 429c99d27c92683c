#!/usr/bin/env bash
# Installs what checks the release files and the workflows into .cache/release-tools: helm, shellcheck and
# actionlint from conda-forge, and twine from PyPI.
set -euo pipefail
# shellcheck source=support/from-pypi.sh
source "$(dirname "${BASH_SOURCE[0]}")/support/from-pypi.sh"

from_conda "$cache/release-tools" actionlint shellcheck kubernetes-helm
from_pypi "$cache/release-tools/python" twine
