// Lists the test files with their costs, and reads the directives in their opening comments:
//
//   // tier: gate            the gate always runs the file
//   // tier: full            the gate runs the file only if it has failed or changed
//   // time limit: 60 s      when the file is killed as hung (default: 30 minutes)
//   // load: heavy           the file occupies all cores, so only one such file runs at a time

import { createHash } from 'node:crypto'
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { readCosts, type Cost, type Outcome, type Size } from './costs.ts'

export interface TestFile {
  readonly path: string
  readonly tier: 'gate' | 'full' | undefined
  readonly limitSeconds: number | undefined
  readonly isHeavy: boolean
  readonly digest: string
  readonly cost: Cost
  /** Whether the file changes state that other files in its process would see. */
  readonly changesProcess: boolean
}

const headLines = 20
/** The files of these directories start real daemons, so their default tier is `full`. */
const daemonDirectories = /^test\/(e2e|campus|real|released|outside)\//
const processChange =
  /process\.env(\[.+?\]|\.\w+) (\?\?)?= |(delete |assign\()process\.env|process\.(chdir|umask|sete?[ug]id)\b/
const unmeasuredSeconds = { small: 2, large: 50 }

export function readTestFiles(root: string, pattern = 'test/**/*.test.ts'): TestFile[] {
  const costs = readCosts(root)
  return globSync(pattern, { cwd: root })
    .toSorted()
    .map((path) => testFileOf(path, readFileSync(join(root, path), 'utf8'), costs[path]))
}

export function testFileOf(path: string, text: string, cost: Cost = {}): TestFile {
  const head = text.split('\n', headLines).join('\n')
  const tier = /^\/\/ tier: (.*)$/m.exec(head)?.[1]
  if (tier !== undefined && tier !== 'gate' && tier !== 'full') {
    throw new Error(`${path}: expected the tier 'gate' or 'full', got '${tier}'`)
  }
  const limit = /^\/\/ time limit: (\d+) s$/m.exec(head)?.[1]
  const code = text.replace(/^(\/\/.*\n)*/, '')
  return {
    path,
    tier: tier ?? (daemonDirectories.test(path) ? 'full' : undefined),
    limitSeconds: limit === undefined ? undefined : Number(limit),
    isHeavy: /^\/\/ load: heavy$/m.test(head),
    digest: createHash('sha256').update(code).digest('hex').slice(0, 8),
    cost,
    changesProcess: processChange.test(code),
  }
}

/** Uses the other size, the estimate, the time limit or a default if `size` has not been measured. */
export function secondsOf(file: TestFile, size: Size, kind: 'cpu' | 'elapsed' = 'cpu'): number {
  const { cost, tier } = file
  return (
    (cost[size] ?? cost.full)?.[kind] ??
    cost.estimate ??
    cost.sampled?.[kind] ??
    file.limitSeconds ??
    unmeasuredSeconds[tier === undefined ? 'small' : 'large']
  )
}

/** The last recorded outcome, preferably at full size, unless the file has changed since. */
export function stateOf({ cost, digest }: TestFile): Outcome | 'changed' | 'new' | 'estimated' {
  const last = cost.full ?? cost.sampled
  if (!last) return cost.estimate === undefined ? 'new' : 'estimated'
  return last.outcome === 'passed' && last.digest !== digest ? 'changed' : last.outcome
}
