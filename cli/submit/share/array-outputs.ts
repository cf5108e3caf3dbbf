// [FORWARD-13] Keeps the output files of a forwarded array from being sent with each of its later tasks.
// Each task has a snapshot of its own, so their total cost would be quadratic.

import type { Terminal } from '../../base/terminal.ts'
import type { Ignores } from './ignore-file.ts'

/** The agent sets this in the plan of a task, and it is not sent. It is a regular expression for the real paths. */
export const arrayOutputsVariable = 'GRIDNODE_ARRAY_OUTPUTS'

/** Treats them as if `.gridnoderesults` listed them: a task gets only those that it names. */
export function withArrayOutputs(isResult: Ignores, { env }: Pick<Terminal, 'env'>): Ignores {
  const source = env[arrayOutputsVariable]
  if (!source) return isResult
  const names = new RegExp(source)
  return (path, isDirectory) => (!isDirectory && names.test(path)) || isResult(path, isDirectory)
}
