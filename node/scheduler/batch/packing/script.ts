// Generates the script of a job that runs several tasks concurrently on a whole node. Pure.
//
// The script starts itself once for each task. Such a process is an ordinary job script, with its own
// records, walltime and process group, and takes its commands from control files.

import type { Submission } from '../../driver.ts'
import { awaitChild } from '../../processes/await-child.ts'
import {
  batchScript,
  claimedElsewhereCode,
  noDirectoryCode,
  type ScriptDialect,
  type ScriptOptions,
} from '../job-script.ts'

// Further task records:
//   .stop    written by the driver: cancel the task
//   .paused  written by the driver: the task is suspended
//   .over    the task exceeded its memory request

interface PackedOptions extends ScriptOptions {
  readonly tasksPerJob: number
  /** The scheduler limits only the memory of the whole job, so the script limits each task's. */
  readonly memoryEnforced: boolean
}

export function packedScript(
  submission: Submission,
  dialect: ScriptDialect,
  { tasksPerJob, memoryEnforced, ...options }: PackedOptions,
): string {
  const { tasks, resources } = submission
  const identity = [
    ...dialect.identity,
    `if [ "$1" = task ]; then position=$2; else
${startTasks(tasks.length, tasksPerJob)}
fi`,
    ...(dialect.shareVariables?.(resources) ?? []),
  ]
  const memoryKib = memoryEnforced ? Math.ceil(resources.memoryBytesPerTask / 1_024) : 0
  const { suspendsForLocalJobs } = dialect
  return batchScript(
    submission,
    {
      identity,
      signals: 'looked',
      reaches: 'all',
      ...(suspendsForLocalJobs && { suspendsForLocalJobs }),
    },
    { ...options, sharing: { watch: watch(memoryKib), classify } },
  )
}

/** Without timeout(1), a task stays in the process group of its script, which must then be new. */
function startTasks(tasks: number, tasksPerJob: number): string {
  return `scripts= result=0 at=$((position * ${tasksPerJob}))
trap 'kill -s TERM $scripts 2>/dev/null' TERM INT
trap : HUP QUIT USR1 USR2 ALRM XCPU
detach=$(command -v timeout >/dev/null || command -v setsid)
while [ "$at" -lt $(((position + 1) * ${tasksPerJob})) ] && [ "$at" -lt ${tasks} ]; do
  $detach /bin/sh "$0" task "$at" &
  scripts="$scripts $!" at=$((at + 1))
done
for script in $scripts; do
  ${awaitChild({ child: 'script', code: 'code' })}
  scripts=\${scripts#" $script"}
  case $result:$code in ${noDirectoryCode}:* | *:0 | *:${claimedElsewhereCode}) ;; *) result=$code ;; esac
done
exit "$result"`
}

/** The eighth field of a sample is the task's current memory in KiB. */
function watch(memoryKib: number): string {
  const cancel = '[ ! -f "$base.stop" ] || kill -s TERM $$'
  if (memoryKib === 0) return cancel
  return `${cancel}
    if [ -f "$base.usage" ] && read -r x x x x x x x used x <"$base.usage" &&
      [ "$used" -gt ${memoryKib} ]; then create "$base.over" ''; kill -s KILL -- "-$child"; fi`
}

/** When the whole job is terminated, the signal may reach a task before it reaches its script. */
const classify = `case $ended:$code in
    :137 | :143) if [ -f "$base.over" ]; then ended=memory; else sleep 2; ended=$how; fi ;;
  esac`
