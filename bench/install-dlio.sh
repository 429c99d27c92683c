#!/usr/bin/env bash
# Installs DLIO, the program of MLPerf Storage, for `npm run bench -- dlio`: into .cache/dlio, or the
# folder that is named. It takes 9 GB, because PyTorch's wheel of Linux brings the libraries of GPUs.
# MPICH is Debian's. A run that was interrupted can be repeated.
set -euo pipefail
home=$(realpath -m "${1:-$(dirname "${BASH_SOURCE[0]}")/../.cache/dlio}")

if ! command -v mpirun.mpich >/dev/null; then
  apt-get install -y --no-install-recommends mpich >/dev/null
fi
[ -x "$home/bin/pip" ] || python3 -m venv "$home"

install() { "$home/bin/pip" install --quiet --disable-pip-version-check --no-input --no-compile "$@"; }
install mpi4py h5py pandas psutil hydra-core pydftracer==1.0.2 pillow
install tensorflow-cpu
install torch torchvision
# Its own list of dependencies has NVIDIA's DALI, which the benchmark does not use.
install --no-deps dlio-benchmark==2.0.0

# The wheel of mpi4py looks for MPICH's library under the name that Debian does not give it.
mkdir -p "$home/mpi"
ln -sf "$(/sbin/ldconfig -p | awk '/libmpich\.so\.12 / { print $NF; exit }')" "$home/mpi/libmpi.so.12"
printf 'installed DLIO in %s\n' "$home"
