// Names the output files of a native job as its PBS server does, whose IDs have the form `53.head`.

import { dirname, join } from 'node:path'
import type { Dialect } from '../../../protocol/rules/jobs/job.ts'
import { literalPattern } from '../../../protocol/rules/jobs/output-paths.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { JobRecord } from '../../results/records.ts'
import { streamsOf } from '../script.ts'
import type { NativeReading } from './native-job.ts'

interface Submitted {
  readonly dialect: Dialect
  readonly options: JobOptions
  readonly reading: NativeReading
  readonly server?: string | undefined
}

/** Returns undefined for a job of another scheduler. */
export function pbsStreams(
  { dialect, options, reading, server }: Submitted,
  job: { readonly name: string; readonly directory: string },
): JobRecord['streams'] | undefined {
  if (server === undefined) return undefined
  const id = `\${PBS_JOBID}.${server}`
  const renamed = (pattern: string, given: string | undefined, extension: string): string => {
    if (!given) return pattern
    if (dialect === 'torque') return pattern.replaceAll(/\$(PBS_JOBID|\{PBS_JOBID\})/g, () => id)
    // OpenPBS expands no variables. In a directory, a file keeps the name that it has in the spool.
    return pattern === given
      ? pattern.replaceAll(/\$(?=[^/]*$)/g, (sign) => literalPattern(sign))
      : join(dirname(pattern), `${id}.${extension}`)
  }
  const apart = streamsOf(dialect, { ...options, joinStreams: false }, job)
  const out = renamed(apart.out, options.stdoutPath, 'OU')
  const error = renamed(apart.error, options.stderrPath, 'ER')
  if (!options.joinStreams) return { ...apart, out, error }
  const both = reading.directives.switches.joinsIntoError ? error : out
  return { ...apart, out: both, error: both, join: true }
}
