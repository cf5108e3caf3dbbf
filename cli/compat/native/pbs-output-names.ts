// Names the output files of a native job as its PBS server does, whose IDs have the form `53.head`.

import { dirname, join } from 'node:path'
import type { Dialect } from '../../../protocol/rules/jobs/job.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { JobRecord } from '../../results/records.ts'

interface Named {
  readonly dialect: Dialect
  readonly options: JobOptions
  readonly streams: JobRecord['streams']
}

/** In a directory, a file of OpenPBS keeps the name that it has in the spool, such as `53.head.OU`. */
export function streamsAtServer(
  { dialect, options, streams }: Named,
  server: string | undefined,
): Named['streams'] {
  if (server === undefined) return streams
  const id = `\${PBS_JOBID}.${server}`
  const renamed = (pattern: string, given: string | undefined, extension: string): string =>
    dialect === 'pbs' && given && pattern !== given
      ? join(dirname(pattern), `${id}.${extension}`)
      : pattern.replaceAll(/\$(PBS_JOBID|\{PBS_JOBID\})/g, () => id)
  const out = renamed(streams.out, options.stdoutPath, 'OU')
  return {
    ...streams,
    out,
    error: streams.join ? out : renamed(streams.error, options.stderrPath, 'ER'),
  }
}
