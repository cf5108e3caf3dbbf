// [MISS-13] Names the output files that a recorded task has at its home, for `recorder/logs.h`.

import { posix } from 'node:path'
import type { NumberedJob } from '../../../protocol/base/decimal-id.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { expandPattern } from '../../../protocol/rules/jobs/output-paths.ts'

/** File name in `.gridnode`. */
export const logPathsName = 'record-logs'

interface TaskFacts extends NumberedJob {
  readonly document: JobDocument
  readonly task: number
  readonly site: string
}

/** Returns the content of that file, or undefined if the task needs none. */
export function logPaths({ document, task, site, ...numbers }: TaskFacts): string | undefined {
  const { check, dialect, streams, seen_at: root, name, user } = document
  // The other schedulers deliver the files when the job has ended.
  const isWrittenInPlace = dialect === 'slurm' || dialect === 'grid_engine'
  if (!check || !streams || root === undefined || !isWrittenInPlace) return undefined
  const facts = { ...numbers, dialect, name, user, array: document.array === 1 }
  const [out, error] = [streams.out, streams.error].map((pattern) =>
    pattern === '' ? '' : posix.resolve(root, expandPattern(facts, { task, site }, pattern)),
  )
  if (document.process?.joins_streams) return `${out}\0`
  // Neither stream has the content of a file that only the home joins.
  return streams.join === 1 || error === '' || error === out ? undefined : `${out}\0${error}\0`
}
