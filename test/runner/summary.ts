// Summarizes the causes of all failures in a few lines, so that the end of a long log shows what
// went wrong.

import type { Report } from './process.ts'

const linesMax = 60
const columnsMax = 200
/** The limit for one failure, including its name. */
const eachMin = 3
const eachMax = 12

/** @param broken failures that belong to no test */
export function summaryOf(
  reports: readonly Pick<Report, 'name' | 'result' | 'output'>[],
  broken: readonly string[],
): string[] {
  const failures = [
    ...reports.flatMap(({ name, result, output }) =>
      result.failures.map((failure) => ({
        head: `${name}: ${failure}`,
        // If a process ended without a result, its output may explain why.
        cause: result.causes[failure] ?? (result.complete ? '' : output),
        isEnd: result.causes[failure] === undefined,
      })),
    ),
    ...broken.map((what) => ({ head: what, cause: '', isEnd: false })),
  ]
  if (failures.length === 0) return []
  const each = Math.min(eachMax, Math.max(eachMin, Math.floor(linesMax / failures.length)))
  const shown = failures.slice(0, Math.floor(linesMax / each))
  const more = failures.length - shown.length
  return [
    ...shown.flatMap(({ head, cause, isEnd }) => {
      const lines = cause.split('\n').filter((line) => line.trim() !== '')
      const taken = isEnd ? lines.slice(1 - each) : lines.slice(0, each - 1)
      return [`FAILED ${head}`, ...taken.map((line) => `  ${line.trimEnd()}`)]
    }),
    ...(more > 0 ? [`and ${more} more, above`] : []),
  ].map((line) => line.slice(0, columnsMax))
}
