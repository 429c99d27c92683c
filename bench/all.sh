#!/usr/bin/env bash
# Runs every command that docs/benchmarks.md cites, one after the other, on the Node of the wheel. Each
# benchmark has at least three rounds. On two cores they take about three hours, and the simulators and
# tests at the end take well over one more.
# `bench/all.sh PATTERN` runs the lines that match. bench/README.md says what has to be installed.
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# `npm run test:released` builds these.
released_0_2=.cache/released/7894ce9/dist
released_0_3=.cache/released/b5c644e/dist

read_flags='--pairs 3 --seconds 2 --warm-seconds 4'
small_files='fuse --pairs 3 --only ringload --rows epoch --size-kib 4'

runs=(
  'load-sizes --rounds 3 --rows 64k,330k,1m,256m --scale 0.5'
  'load-sizes --rounds 3 --rows 330k,limited,reload,busy,few,many --contenders ringload --scale 0.5'
  'load-far --rounds 3 --limit-s 12'
  'load-large --pairs 3 --count 16 --size-mib 64 --tools s5cmd,rclone'
  'load-small --pairs 3 --count 10000 --tools s5cmd'
  'load-cluster --pairs 3 --count 512'
  'load-small --pairs 3 --count 4000 --store all'
  'load-large --pairs 3 --count 2 --size-mib 256 --store all'
  'read-peers --pairs 3 --tools "ringload,alluxio,juicefs,nginx cache" --count 4000'
  "read $read_flags --size-kib 64 --count 4000"
  "read $read_flags --size-kib 64 --count 4000 --tls --only S3,nginx"
  "read $read_flags --size-kib 1024 --only S3,nginx"
  'read --pairs 3 --seconds 2 --warm-seconds 2 --size-kib 1024 --memory 0 --only S3,nginx'
  "read $read_flags --size-kib 8192 --count 8 --file-mib 32 --only S3,nginx"
  "read-sweep $read_flags --sets 16x4000,128x4000,1024x500"
  "read-sweep $read_flags --sets 4x4000,4x1000000 --folder /dev/shm/sweep"
  'read-sweep --pairs 5 --seconds 2 --warm-seconds 8 --sets 16x60000 --beside frees,pins,snapshots,writes,put --folder /dev/shm/sweep'
  'epoch --pairs 3 --size-kib 64 --only S3,nginx'
  'epoch --pairs 3 --size-kib 64 --only S3,nginx --from memory'
  'images --pairs 3 --peers 1 --tools urllib3,fsspec --files 3000 --size-kib 64'
  'images --pairs 3 --peers 1 --tools urllib3,fsspec --files 400 --size-kib 1024'
  'fuse --pairs 3 --only ringload,juicefs --rows epoch,streamer,fastsafetensors --large-mib 512'
  "$small_files --count 20000"
  "$small_files --count 200000"
  "$small_files --count 5000 --busy 2"
  "$small_files --count 50000 --busy 2"
  "$small_files --count 5000 --read-ahead 0 --from disk"
  "$small_files --count 50000 --read-ahead 0 --from disk"
  'fuse --pairs 3 --only ringload,remote,juicefs,local --rows walk,walk2,epoch,epoch2,large,model'
  'fuse-changes --rounds 20'
  'fuse-write --pairs 3'
  'get --pairs 3'
  'fan-out --rounds 3 --peers 4,8 --rows data-set,model'
  'guests --rounds 3'
  'failover --runs 10 --count 1000'
  'restart --pairs 3'
  'isolation --rounds 3 --files 3'
  "writes --pairs 5 --against $released_0_2"
  "second-run --rounds 3 --against $released_0_3"
  'snapshots --rounds 3'
  'listing --pairs 3'
)

# These have no flag for rounds, so each of them runs three times.
repeated=(
  'fuse-names'
  'dlio --count 6000'
  'epochs --ways s3'
  'idle --peers 3 --seconds 10'
  'idle --peers 30 --seconds 10'
  'schedule'
)

# Simulators, whose results follow from their seed, and tests. Each runs once.
scripts=(
  'sim:cache'
  'sim:fleet -- --peers 10,100,1000 --seed 29'
  'test:long -- build/tests/long/hosts.test.js'
  'history -- --minutes 60 --seed 47'
)

pattern=${1:-.}
status=0

# Runs the program with the words of the line, if the line matches.
timed() {
  local line=$1 began=$SECONDS
  shift
  [[ $line =~ $pattern ]] || return 0
  printf '\n=== %s\n' "$line"
  xargs "$@" <<<"$line" || status=1
  printf '=== took %s s\n' $((SECONDS - began))
}

node scripts/build.mjs && node scripts/build.mjs test && wheel_node=$(node scripts/wheel-node.mjs) || exit
PATH=$(dirname "$wheel_node"):$PATH

for line in "${runs[@]}"; do timed "$line" node build/bench/run.js; done
for line in "${repeated[@]}"; do
  for _ in 1 2 3; do timed "$line" node build/bench/run.js; done
done
for line in "${scripts[@]}"; do timed "$line" npm run --silent; done
exit $status
