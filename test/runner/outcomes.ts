// Attributes the result of a process to its files, and remembers the failed files for `--failed`.

import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Measurement, Outcome } from './costs.ts'
import type { Report } from './process.ts'

const failedPath = '.cache/failed-tests'

/**
 * The files of a process share equally the time that belongs to none of them, such as loading
 * modules. A failure that belongs to none counts for all.
 */
export function measurementsOf(report: Report): Map<string, Measurement> {
  const { batch, result } = report
  const sum = (key: 'cpuSeconds' | 'seconds' | 'failures'): number =>
    result.files.reduce((total, part) => total + part[key], 0)
  const hasCommonFailure = result.failures.length > sum('failures')
  return new Map(
    batch.files.map(({ path, digest }, at) => {
      const part = result.files[at]
      const share = (key: 'cpuSeconds' | 'seconds'): number =>
        (part?.[key] ?? 0) + Math.max(0, report[key] - sum(key)) / batch.files.length
      let outcome: Outcome = report.firstAttempt ? 'flaky' : 'passed'
      if (part?.skipped) outcome = 'skipped'
      if (hasCommonFailure || part?.failures) outcome = 'failed'
      return [path, { cpu: share('cpuSeconds'), elapsed: share('seconds'), outcome, digest }]
    }),
  )
}

/** The files whose last run in this checkout failed. */
export function readFailed(root: string): Set<string> {
  const path = join(root, failedPath)
  return new Set(existsSync(path) ? readFileSync(path, 'utf8').match(/.+/g) : [])
}

export function updateFailed(root: string, measurements: ReadonlyMap<string, Measurement>): void {
  const failed = readFailed(root)
  for (const [path, { outcome }] of measurements) {
    if (outcome === 'failed') failed.add(path)
    else failed.delete(path)
  }
  mkdirSync(dirname(join(root, failedPath)), { recursive: true })
  writeFileSync(join(root, failedPath), [...failed].map((path) => `${path}\n`).join(''))
}
