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
  /access|revocation|accounts?\.|users|tokens|logins|sign-on|private|hostile|secret|sandbox|isolat/,
]

export function isRepeatable({ batch, result }: Report): boolean {
  // A failure that belongs to no file counts for all.
  const isCommon = result.failures.length > result.files.reduce((sum, one) => sum + one.failures, 0)
  return batch.paths.every((path, at) => {
    const part = result.files[at]
    if (!isCommon && part?.failures === 0) return true
    const isStrict = result.hasViolation ?? neverRepeated.some((pattern) => pattern.test(path))
    return part?.hasProcesses === true && !isStrict
  })
}
