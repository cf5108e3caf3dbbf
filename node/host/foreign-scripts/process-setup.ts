// [VAR-9] Generates the shell code that gives a task the submitter's umask and resource limits, and
// joins its streams. The umask exposes nothing, because other accounts cannot enter the task's directory.

import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { LimitName } from '../../../protocol/rules/jobs/process-settings.ts'

/** The option of `ulimit` in a POSIX shell, and its unit. For processes, dash has -p and bash -u. */
const ulimitOptions: Readonly<Record<LimitName, readonly [option: string, unit: bigint]>> = {
  AS: ['v', 1_024n],
  CORE: ['c', 512n],
  CPU: ['t', 1n],
  DATA: ['d', 1_024n],
  FSIZE: ['f', 512n],
  MEMLOCK: ['l', 1_024n],
  NOFILE: ['n', 1n],
  NPROC: ['"$(ulimit -u >/dev/null 2>&1 && echo u || echo p)"', 1n],
  RSS: ['m', 1_024n],
  STACK: ['s', 1_024n],
}

/** As in Slurm, a limit above the hard limit becomes the hard limit. */
const setLimit = `gn_limit() {
  ulimit -S "$1" "$2" 2>/dev/null && return
  ulimit -S "$1" "$(ulimit -H "$1")" 2>/dev/null
  [ -z "$3" ] || echo "gridnode: cannot propagate the $3 limit (ulimit $1 $2):" \\
    "$GRIDNODE_SITE allows at most $(ulimit -S "$1")" >&2
}`

export function processSetup(document: JobDocument): string[] {
  const { umask, joins_streams: joinsStreams, limits = [] } = document.process ?? {}
  return [
    ...(joinsStreams ? ['exec 2>&1'] : []),
    ...(umask === undefined ? [] : [`umask ${umask}`]),
    ...(limits.length > 0 ? [setLimit] : []),
    ...limits.map(({ name, value, quiet }) => {
      const [option, unit] = ulimitOptions[name]
      const amount = value === 'unlimited' ? value : BigInt(value) / unit
      return `gn_limit -${option} ${amount} ${quiet ? "''" : name}`
    }),
  ]
}
