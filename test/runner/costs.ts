// Reads and updates costs.json, which has the measured cost and the last outcome of each test file.
// A measurement includes a digest of the file, so changes are detected without the Git history.

import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

/** A sampled run omits slow tests and runs a subset of the cases; see `isQuick` in harness.ts. */
export type Size = 'sampled' | 'full'
export type Outcome = 'passed' | 'flaky' | 'failed' | 'skipped'

export interface Measurement {
  /** CPU seconds of the file and all of its descendants. */
  readonly cpu: number
  /** Elapsed seconds. They depend on the load, and only determine which file starts first. */
  readonly elapsed: number
  readonly outcome: Outcome
  readonly digest: string
}

export interface Cost {
  readonly sampled?: Measurement
  readonly full?: Measurement
  /** Estimated seconds at full size, until that size is measured. */
  readonly estimate?: number
}

export type Costs = Readonly<Record<string, Cost>>

/** The CPU time up to which a file without a tier is small. */
export const smallSecondsMax = 10
const costsPath = 'test/runner/costs.json'

export function readCosts(root: string): Costs {
  const path = join(root, costsPath)
  return existsSync(path) ? (JSON.parse(readFileSync(path, 'utf8')) as { files: Costs }).files : {}
}

/** Merges the measurements into the file, and removes the entries of deleted test files. */
export function recordCosts(
  root: string,
  size: Size,
  measurements: ReadonlyMap<string, Measurement>,
): void {
  const head = spawnSync('git', ['-C', root, 'rev-parse', 'HEAD'], { encoding: 'utf8' })
  const commit = JSON.stringify(head.status === 0 ? head.stdout.trim() : null)
  const costs = { ...readCosts(root) }
  for (const [path, measured] of measurements) costs[path] = merged(costs[path], size, measured)
  const lines = Object.keys(costs)
    .filter((path) => existsSync(join(root, path)))
    .toSorted()
    .map((path) => `${JSON.stringify(path)}:${JSON.stringify(costs[path])}`)
  const [target, draft] = [join(root, costsPath), join(root, `.cache/costs-${process.pid}.json`)]
  for (const path of [target, draft]) mkdirSync(dirname(path), { recursive: true })
  writeFileSync(draft, `{"commit":${commit},"files":{\n${lines.join(',\n')}\n}}\n`)
  renameSync(draft, target)
}

function merged(cost: Cost = {}, size: Size, measured: Measurement): Cost {
  const { outcome, digest } = measured
  // A run that ended early or waited for a deadline does not show what the file costs.
  const isComplete = outcome === 'passed' || outcome === 'flaky'
  const assumed = cost[size] ?? { ...measured, cpu: Math.max(measured.cpu, cost.estimate ?? 0) }
  const { cpu, elapsed } = isComplete ? measured : assumed
  const next = { cpu: Math.ceil(cpu * 10) / 10, elapsed: Math.ceil(elapsed), outcome, digest }
  if (!isComplete || size === 'sampled') return { ...cost, [size]: next }
  // One measurement is precise enough for both sizes of a small file.
  return cost.sampled && cpu > smallSecondsMax
    ? { sampled: cost.sampled, full: next }
    : { full: next }
}
