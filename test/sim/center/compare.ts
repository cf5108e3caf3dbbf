// Runs a scenario in a separate process, so that it has its own heap and CPU time, against the
// sources of this checkout or of another commit.

import { execFileSync } from 'node:child_process'
import { cpSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import type { Figure } from '../../bench/results.ts'
import { averaged, figureOf, type Measure } from './measure.ts'
import type { RunOptions } from './new-sites.ts'
import { scenarios } from './scenarios.ts'

export const checkout = join(import.meta.dirname, '../../..')

/** Each name begins with that of the scenario. */
export function measureIn(root: string, name: string, overrides: Partial<RunOptions>): Measure[] {
  const { size, cpuSecondsMax, seeds = 1 } = scenarios[name]!
  const runs = Array.from({ length: overrides.seed === undefined ? seeds : 1 }, (_, at) =>
    measureOnce(root, name, { seed: at + 1, size, cpuSecondsMax, ...overrides }),
  )
  return runs.length === 1 ? runs[0]! : averaged(runs)
}

function measureOnce(root: string, name: string, options: RunOptions): Measure[] {
  const output = execFileSync(
    process.execPath,
    [join(root, 'test/sim/center/child.ts'), name, JSON.stringify(options)],
    { encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] },
  )
  const measures = JSON.parse(output) as Measure[]
  return measures.map((one) => ({ ...one, name: `${name}: ${one.name}` }))
}

export function scenarioFigures(names: readonly string[]): Figure[] {
  return names.flatMap((name) => measureIn(checkout, name, {})).map(figureOf)
}

/** Extracts a commit into an empty directory, and replaces its scenarios with this checkout's. */
export function extractWithScenarios(commit: string, root: string): void {
  const archive = join(root, 'commit.tar')
  execFileSync('git', ['-C', checkout, 'archive', '--output', archive, commit])
  execFileSync('tar', ['-xf', archive, '-C', root])
  symlinkSync(join(checkout, 'node_modules'), join(root, 'node_modules'))
  for (const path of [
    'test/sim/center',
    'test/sim/native',
    'test/sim/swf',
    'test/sim/site/gates.ts',
  ]) {
    rmSync(join(root, path), { recursive: true, force: true })
    cpSync(join(checkout, path), join(root, path), { recursive: true })
  }
}
