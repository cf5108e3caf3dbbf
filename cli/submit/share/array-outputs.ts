// [FORWARD-13] Keeps the output files of a forwarded array from being sent with each of its later tasks.
// Each task has a snapshot of its own, so their total cost would be quadratic.

import type { Terminal } from '../../base/terminal.ts'
import type { Ignores } from './ignore-file.ts'

/**
 * The agent sets this in the plan of a task, and it is not sent. It has the array's ID and a regular
 * expression for the real paths, in which each group is a job ID.
 */
export const arrayOutputsVariable = 'GRIDNODE_ARRAY_OUTPUTS'

/** Treats them as if `.gridnoderesults` listed them: a task gets only those that it names. */
export function withArrayOutputs(isResult: Ignores, { env }: Pick<Terminal, 'env'>): Ignores {
  const [, arrayId, source] = /^(\d+) (.+)$/s.exec(env[arrayOutputsVariable] ?? '') ?? []
  if (source === undefined) return isResult
  const names = new RegExp(source)
  // A file with a lower ID is from an earlier job, and may be an input.
  const isEarlier = (id: string | undefined): boolean => Number(id ?? arrayId) < Number(arrayId)
  const isOutput = (path: string): boolean => names.exec(path)?.slice(1).some(isEarlier) === false
  return (path, isDirectory) => (!isDirectory && isOutput(path)) || isResult(path, isDirectory)
}
