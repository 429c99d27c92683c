#!/usr/bin/env bash
# Installs Azurite, Microsoft's emulator of Azure Storage, into .cache/azurite.
# Prints SKIPPED with the reason, and still exits 0, where that is impossible: the tests that need
# it are then declared skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# The last version for Node 20.
version=3.35.0
home=.cache/azurite

if [ "$(cat "$home/.version" 2>/dev/null)" = "$version" ]; then
  printf 'azurite %s is installed\n' "$version"
  exit 0
fi

rm -rf "$home"
mkdir -p "$home"
printf '{ "private": true }\n' >"$home/package.json"
if ! log=$(npm install --prefix "$home" --ignore-scripts --no-audit --no-fund --loglevel=error \
  "azurite@$version" 2>&1); then
  printf 'SKIPPED azurite: npm install failed: %s\n' "$(tail -n 1 <<<"$log")"
  exit 0
fi
printf '%s\n' "$version" >"$home/.version"
printf 'installed azurite %s\n' "$version"
