#!/usr/bin/env bash
# For Epilog= in slurm.conf. scancel, or two Ctrl-C at srun, kill all processes of a step at once, which
# leaves its mounts dead. This unmounts the dead mounts of the job's user, and leaves those of its other jobs.
# It always exits with 0, because Slurm drains a node whose epilog fails.
export PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C

# Only its owner can look into a mount.
as_user() { timeout --signal KILL 5 setpriv --reuid "$SLURM_JOB_UID" --regid "$group" --clear-groups "$@"; }

findmnt --raw --noheadings --types fuse.ringload --options "user_id=$SLURM_JOB_UID" --output TARGET,FS-OPTIONS |
  while read -r escaped options; do
    printf -v mountpoint %b "$escaped"
    [[ $options =~ group_id=([0-9]+) ]] && group=${BASH_REMATCH[1]}
    if as_user stat --file-system "$mountpoint" 2>&1 | grep --quiet 'not connected$'; then
      as_user fusermount3 -uz "$mountpoint"
    fi
  done
exit 0
