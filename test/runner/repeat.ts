// Decides which failed test processes are repeated. Only tests with real processes depend on the
// load of the machine. A violated safety property is a fault even if it occurs only once, so such
// a failure is never repeated.

import type { Report } from './process.ts'

export const repeatsMax = 3
/** The paths of files that mainly test safety properties. Other files use `invariant`. */
const neverRepeated = [
  // Deterministic, although they start processes.
  /^test\/(sim|fuzz|soak|reliability|verifiers)\//,
  // Stored data, ledgers, and the files of jobs.
  /released-data|ledger|verify|differential/,
  // Each task runs once.
  /recovery|e2e\/(failures|restore)|failover|drill|recall|campus\/queue/,
  // Access control.
  /access|revocation|accounts?\.|users|tokens|logins|sign-on|priva(te|cy)|hostile|secret|sandbox|isolat/,
]

export function isRepeatable(report: Report): boolean {
  return !hasSafetyFailure(report) && failedFiles(report).every(({ part }) => part?.hasProcesses)
}

export function hasSafetyFailure(report: Report): boolean {
  return (
    report.result.hasViolation ??
    failedFiles(report).some(({ path }) => neverRepeated.some((pattern) => pattern.test(path)))
  )
}

/** A failure that belongs to no file counts for all. */
function failedFiles({ batch, result }: Report) {
  const isCommon = result.failures.length > result.files.reduce((sum, one) => sum + one.failures, 0)
  return batch.paths
    .map((path, at) => ({ path, part: result.files[at] }))
    .filter(({ part }) => isCommon || part?.failures)
}
