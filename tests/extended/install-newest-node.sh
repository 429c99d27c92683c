#!/usr/bin/env bash
# Installs the newest Node that Ringload is tested on into .cache/newest-node. It fails where that is
# impossible, since its tests would pass on any other Node.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

version=26.15.1
home=.cache/newest-node

if [ "$("$home/node" --version 2>/dev/null)" != "v$version" ]; then
  package=node-linux-$(node --print process.arch)
  rm -rf "$home"
  mkdir -p "$home"
  npm pack --silent --pack-destination "$home" "$package@$version" >/dev/null
  tar -xzf "$home/$package-$version.tgz" -C "$home" --strip-components 2 package/bin/node
  rm "$home/$package-$version.tgz"
fi
printf 'Node %s is installed\n' "$("$home/node" --version)"
