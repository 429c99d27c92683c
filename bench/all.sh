#!/usr/bin/env bash
# Runs the benchmarks and the simulator that docs/benchmarks.md cites, one after the other, on the Node of
# the wheel, with TLS and S3's checksum. Most have three rounds. On two cores they take several hours.
# `bench/all.sh PATTERN` runs the lines that match. bench/README.md says what has to be installed.
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

read_flags='--pairs 3 --seconds 2 --warm-seconds 4'
fuse_rows=walk,epoch,epoch2,large,model
thread_rows=write,hub,guest,s3,remote,local,scattered,direct,direct-remote

runs=(
  # The figures of README.md.
  'load-sizes --rounds 3 --rows 64k,330k,1m,256m --scale 0.5'
  'load-far --rounds 3 --rows large,many --contenders ringload,s5cmd'
  'fuse --pairs 3 --rows beyond --count 7000 --size-kib 315 --processes 16 --only ringload,remote-cluster,juicefs'
  'fuse-write --fast --pairs 3'
  "read-sweep $read_flags --sets 16x60000,128x4000,1024x500"
  "read-peers --pairs 3 --count 4000 --tools 'ringload,nginx cache'"

  # The other figures of elapsed time.
  "fuse --pairs 3 --only ringload,remote,juicefs,local --rows $fuse_rows --large-mib 512"
  'fuse --pairs 3 --rows by-name,blocks --size-kib 32 --large-mib 256 --processes 16 --only ringload,remote,juicefs'
  "read-sweep $read_flags --sets 16x60000 --tls off"
  'load-far --rounds 3 --limit-s 12 --rows late,narrow,many-bad --contenders ringload,s5cmd'
  'load-far --rounds 3 --rows large --scale 4 --contenders ringload,s5cmd'
  'read-peers --pairs 3 --count 4000 --tools ringload,alluxio,juicefs'
  'load-large --pairs 3'
  'load-cluster --pairs 3 --count 512'
  "read $read_flags --size-kib 64 --count 4000 --only 'S3,nginx,S3 via another peer,REST,hub'"
  'images --pairs 3 --peers 1 --tools urllib3,fsspec --files 3000 --size-kib 64'
  'images --pairs 3 --peers 1 --tools urllib3,fsspec --files 400 --size-kib 1024'
  'gpu'
  'get --pairs 3'
  'fuse-changes --rounds 20'
  'resume'
  'failover --runs 3 --count 1000'
  'guests --rounds 3 --rows new'
  'day --counts 1280000 --names flat --steps 2'

  # Mostly CPU time, which other work on the host changes less.
  "threads --rows $thread_rows"
  'threads --rows plain,snapshot,miss,fit --count 10000 --rounds 3'
  'idle --rounds 1 --peers 30 --seconds 10'
  'directories --seconds 5'
  'day --aged --counts 12800 --names nested --steps 5'
  'lock-files --objects 1000000'
  'checks --objects 1000000'
  'day --counts 300000,10000000 --names flat --replicas 1 --bytes 8'

  # From here on nothing is timed, so the host may do other work.
  'epochs --rounds 3 --ways s3'
  'upkeep'
  'guests --rows joins'
)

# A benchmark leaves out a contender that is not installed, so a whole run checks for all of them first.
needed=(
  .cache/bench-tools/{alluxio,bin/{s5cmd,rclone,juicefs}}
  .cache/bench-tools/lib/python*/site-packages/awscrt
  .cache/{model-servers,python-package,boto3}/bin/python
  .cache/minio/bin/minio
  /usr/sbin/{nginx,nft} /usr/bin/{wrk,fio,java,keytool,time,fusermount3}
)
if (($# == 0)) && ! ls -d "${needed[@]}" >/dev/null; then
  echo 'bench/README.md says how to install what is missing.' >&2
  exit 2
fi

pattern=${1:-.}
failed=()

# Runs the program with the words of the line, if the line matches.
timed() {
  local line=$1 began=$SECONDS
  shift
  [[ $line =~ $pattern ]] || return 0
  printf '\n=== %s\n' "$line"
  xargs "$@" <<<"$line" || failed+=("$line")
  printf '=== took %s s\n' $((SECONDS - began))
}

node scripts/build.mjs && node scripts/build.mjs test && wheel_node=$(node scripts/wheel-node.mjs) || exit
PATH=$(dirname "$wheel_node"):$PATH

for line in "${runs[@]}"; do timed "$line" node build/bench/run.js; done
timed 'sim cache' npm run --silent
for line in "${failed[@]}"; do printf '=== failed: %s\n' "$line"; done
((${#failed[@]} == 0))
