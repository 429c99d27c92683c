#!/usr/bin/env bash
# Builds fake-gcs-server with Go into .cache/fake-gcs: some 7 minutes of one core from a cold cache.
# Prints SKIPPED with the reason, and still exits 0, where that is impossible: the tests that need it
# are then declared skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

version=v1.56.1
home=$PWD/.cache/fake-gcs

skip() {
  printf 'SKIPPED fake-gcs: %s\n' "$1"
  exit 0
}

if [ ! -x "$home/fake-gcs-server" ] || [ "$(cat "$home/.version" 2>/dev/null)" != "$version" ]; then
  command -v go >/dev/null || skip 'go is not installed'
  log=$(CGO_ENABLED=0 GOBIN=$home go install "github.com/fsouza/fake-gcs-server@$version" 2>&1) ||
    skip "go install failed: $(tail -n 1 <<<"$log")"
  printf '%s\n' "$version" >"$home/.version"
fi
printf 'fake-gcs-server %s is installed\n' "$version"
