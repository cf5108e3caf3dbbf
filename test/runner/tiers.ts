// Selects the files of `npm test` and of the gate. The selection depends only on the test files and
// costs.json, so all runs of a commit select the same tests. A tier has required files, which must
// fit its budget, and is filled with others up to a lower target.

import { dirname } from 'node:path'
import { smallSecondsMax, type Size } from './costs.ts'
import { secondsOf, stateOf, type TestFile } from './files.ts'

export interface Selected {
  readonly file: TestFile
  readonly size: Size
}

/** A stage starts only if the previous one has passed. */
export type Stages = readonly (readonly Selected[])[]

/** CPU seconds. Two cores provide about 100 per minute. */
export const budgets = {
  quick: { target: 400, limit: 500 },
  gate: { target: 1_700, limit: 2_000 },
} as const

export const staticChecks = ['test/tidy.test.ts', 'test/runner/tiers.test.ts']
const walk = 'test/e2e/walk.test.ts'

/** The static checks, one walk with real daemons, and the cheapest small files of each directory. */
export function quickTier(files: readonly TestFile[]): Stages {
  const required = files.filter(({ path }) => staticChecks.includes(path) || path === walk)
  const small = cheapestFirst(atSize(files.filter(isSmall), 'sampled'))
  const inTurns = [...Map.groupBy(small, ({ file }) => dirname(file.path)).values()]
    .flatMap((directory) => directory.map((one, at) => ({ one, share: at / directory.length })))
    .toSorted((a, b) => a.share - b.share)
    .map(({ one }) => one)
  const taken = atSize(required, 'sampled')
  return [[...taken, ...fill(taken, inTurns, budgets.quick.target)]]
}

/**
 * The first stage has the static checks and all small files. The second has the files of the tier
 * `gate`, and as many others as fit: failed files, changed files, then large files without a tier.
 */
export function gateTier(files: readonly TestFile[]): Stages {
  const where = (size: Size, matches: (file: TestFile) => boolean): Selected[] =>
    cheapestFirst(atSize(files.filter(matches), size))
  const first = where('sampled', (file) => staticChecks.includes(file.path) || isSmall(file))
  const marked = where('sampled', ({ tier }) => tier === 'gate')
  const candidates = [
    ...where('full', (file) => ['failed', 'flaky'].includes(stateOf(file))),
    ...where('full', (file) => ['changed', 'new'].includes(stateOf(file))),
    ...where('sampled', ({ tier }) => tier === undefined),
  ]
  return [first, [...marked, ...fill([...first, ...marked], candidates, budgets.gate.target)]]
}

export function atSize(files: readonly TestFile[], size: Size): Selected[] {
  return files.map((file) => ({ file, size }))
}

export function cpuSecondsOf(selection: readonly Selected[]): number {
  return selection.reduce((sum, { file, size }) => sum + secondsOf(file, size), 0)
}

export function isSmall(file: TestFile): boolean {
  return file.tier === undefined && secondsOf(file, 'sampled') <= smallSecondsMax
}

function cheapestFirst(selection: readonly Selected[]): Selected[] {
  return selection.toSorted((a, b) => secondsOf(a.file, a.size) - secondsOf(b.file, b.size))
}

/** Returns the candidates that fit beside `taken`, with each file at most once. */
function fill(
  taken: readonly Selected[],
  candidates: readonly Selected[],
  targetSeconds: number,
): Selected[] {
  const seen = new Set(taken.map(({ file }) => file))
  let left = targetSeconds - cpuSecondsOf(taken)
  return candidates.filter(({ file, size }) => {
    if (seen.has(file) || secondsOf(file, size) > left) return false
    seen.add(file)
    left -= secondsOf(file, size)
    return true
  })
}
