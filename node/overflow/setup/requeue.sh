#!/bin/bash
# [PROXY-5] requeue JOB: requeues a job whose proxy was killed, unless Slurm has ended the job.
# It waits up to an hour for slurmctld.

exec </dev/null >/dev/null 2>&1
refusals=0
while ((SECONDS < 3600 && refusals < 3)); do
  if rows=$(squeue --all --noheader --jobs="$1" --format='%A %T %i'); then
    # The raw ID of one task of an array also names the whole array.
    task=$(sed -nE "s/^$1 (RUNNING|SUSPENDED) //p" <<<"$rows")
    [[ -z $task ]] && exit 0
    scontrol requeue "$task" && exit 0
  fi
  if scontrol show config; then ((++refusals)); else refusals=0; fi
  sleep 1
done
exit 1
