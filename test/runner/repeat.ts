// Decides which failed test processes are repeated. Only tests with real processes depend on the
// load of the machine. A violated safety property is a fault even if it occurs only once, so such
// a failure is never repeated.

import { measurementsOf } from './outcomes.ts'
import type { Batch } from './plan.ts'
import type { Report } from './process.ts'

export const repeatsMax = 3
const firstWaitSeconds = 120
/** The paths of files that mainly test safety properties. Other files use `invariant`. */
const neverRepeated = [
  // Deterministic, although they start processes.
  /^test\/(sim|fuzz|soak|reliability|verifiers)\//,
  // Stored data, ledgers, and the files of jobs.
  /released\/check|ledger|verify|differential/,
  // Each task runs once.
  /recovery|e2e\/(failures|restore)|failover|drill|recall|campus\/queue/,
  // Runs dozens of files, which takes too long to repeat.
  /released\/behavior/,
  // Access control.
  /access|revocation|accounts?\.|users|tokens|logins|sign-on|private|hostile|secret|sandbox|isolat/,
]

export function isRepeatable(report: Report): boolean {
  const { batch, result } = report
  const measurements = measurementsOf(report)
  return batch.files.every(({ path }, at) => {
    if (measurements.get(path)?.outcome !== 'failed') return true
    return result.files[at]?.hasProcesses === true && !result.hasViolation && !isStrict(path)
  })
}

/** The environment of a first attempt. A large file that gets no second one keeps its deadlines. */
export function firstWaits({ files }: Batch): Readonly<Record<string, string>> {
  if (files.some(({ path, tier }) => tier !== undefined && isStrict(path))) return {}
  return { GRIDNODE_TEST_WAIT_SECONDS: String(firstWaitSeconds) }
}

function isStrict(path: string): boolean {
  return neverRepeated.some((pattern) => pattern.test(path))
}
