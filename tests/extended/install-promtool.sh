#!/usr/bin/env bash
# Takes promtool, which tests the alerts, out of Debian's package of Prometheus into .cache/promtool:
# the server itself is not installed. Prints SKIPPED with the reason, and still exits 0, where that is
# impossible: the test that needs it is then declared skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=support/from-debian.sh
source tests/extended/support/from-debian.sh

home=$PWD/.cache/promtool
if [ ! -x "$home/promtool" ]; then
  all_there apt-get dpkg-deb || skip promtool 'this is not Debian'
  rm -rf "$home"
  mkdir -p "$home"
  cd "$home"
  in_turn apt-get update >/dev/null 2>&1 && apt-get download prometheus >/dev/null 2>&1 ||
    skip promtool 'apt-get download prometheus failed'
  dpkg-deb --fsys-tarfile prometheus_*.deb | tar --extract --strip-components 3 ./usr/bin/promtool
  rm prometheus_*.deb
fi
"$home/promtool" --version | head -n 1
