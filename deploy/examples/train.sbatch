#!/usr/bin/env bash
#SBATCH --job-name=train
#SBATCH --nodes=1
#SBATCH --time=1-00:00:00
# sbatch train.sbatch PATH COMMAND…: loads PATH, waits until all of it is cached, then runs COMMAND.
# RINGLOAD_PEER names peers of the cluster, RINGLOAD_TOKEN is for clusters with an access file.
set -euo pipefail

job=$(ringload load "$1" --snapshot --replicas 2 --no-wait)
# Whatever needs no data can be done here, while the peers load.
ringload job status "$job" --wait
exec "${@:2}"
