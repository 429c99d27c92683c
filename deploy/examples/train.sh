#!/usr/bin/env bash
# train.sh PATH COMMAND…: runs COMMAND once PATH is cached. It loads PATH only if the
# cluster does not have it, so it changes nothing for other jobs. New versions come from the
# publisher's command: ringload load PATH --snapshot --replicas 2
# With DATA_DIR, PATH is mounted at that directory, and stays on one snapshot while COMMAND runs.
# RINGLOAD_PEER names peers of the cluster, RINGLOAD_TOKEN is for clusters with an access file.
set -euo pipefail

snapshot=$(ringload load "$1" --snapshot --replicas 2 --if-missing)
[[ -n ${DATA_DIR-} ]] || exec "${@:2}"

# A path that is loaded without snapshots has no id, and is mounted as it is.
ringload fuse mount "$1" "$DATA_DIR" ${snapshot:+--snapshot "$snapshot"} >&2
trap 'ringload fuse unmount "$DATA_DIR" >&2' EXIT
"${@:2}"
