#!/usr/bin/env bash
#SBATCH --job-name=train
#SBATCH --nodes=1
#SBATCH --time=1-00:00:00
# sbatch train.sbatch PATH COMMAND…: runs COMMAND once PATH is cached. It loads PATH only if the
# cluster does not have it, so it changes nothing for other jobs. New versions come from the
# publisher's command: ringload load PATH --snapshot --replicas 2
# PATH stays on one snapshot while COMMAND runs. With DATA_DIR, it is mounted at that directory.
# %j in it becomes the job's id, which keeps the tasks of an array on one node apart: /tmp/data-%j.
# COMMAND finds that directory in DATA_DIR.
# COMMAND finds the id of that snapshot in RINGLOAD_SNAPSHOT, and its path in RINGLOAD_SNAPSHOT_PATH.
# The job's id is its name, so a requeue gets the same snapshot.
# For several nodes, put srun before ringload: all nodes then get the same snapshot.
# RINGLOAD_PEER names peers of the cluster, RINGLOAD_TOKEN is for clusters with an access file.
set -euo pipefail

if (($# < 2)); then
  echo "usage: $0 PATH COMMAND…" >&2
  exit 2
fi

[ -z "${DATA_DIR:-}" ] || export DATA_DIR=${DATA_DIR//%j/${SLURM_JOB_ID:-$$}}
exec ringload run --cluster --load "$1" ${DATA_DIR:+--mount "$DATA_DIR"} -- "${@:2}"
