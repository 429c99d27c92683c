#!/usr/bin/env bash
# Installs the control plane of Kubernetes, kubectl and helm from conda-forge into .cache/kubernetes, and
# builds csi-sanity from its Go module into .cache/csi-sanity. Prints SKIPPED with the reason, and still
# exits 0, where that is impossible: the tests that need them are then declared skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=support/from-debian.sh
source tests/extended/support/from-debian.sh

kubernetes=1.34.3
sanity=v5.6.0

# Each part runs in a subshell, so that one that is skipped does not skip the other.
(
  home=$PWD/.cache/kubernetes
  if [ ! -x "$home/bin/kube-apiserver" ]; then
    all_there micromamba || skip Kubernetes 'micromamba is not installed'
    rm -rf "$home"
    log=$(micromamba create --yes --quiet --prefix "$home" --channel conda-forge \
      "kubernetes-server=$kubernetes" "kubernetes-client=$kubernetes" etcd kubernetes-helm 2>&1) ||
      skip Kubernetes "micromamba failed: $(tail -n 1 <<<"$log")"
  fi
  "$home/bin/kube-apiserver" --version
)
(
  home=$PWD/.cache/csi-sanity
  if [ ! -x "$home/csi-sanity" ]; then
    all_there go || skip csi-sanity 'Go is not installed'
    log=$(GOBIN=$home go install "github.com/kubernetes-csi/csi-test/v5/cmd/csi-sanity@$sanity" 2>&1) ||
      skip csi-sanity "go install failed: $(tail -n 1 <<<"$log")"
  fi
  printf 'csi-sanity %s is installed\n' "$sanity"
)
