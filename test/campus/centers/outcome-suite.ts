// Registers one test for each ordinary job and way, which compares its outcome with the recorded one.

import { assert, suite } from '../../harness.ts'
import type { InstalledName } from '../installed-schedulers.ts'
import type { Systems, Variant } from './centers.ts'
import { expectedOf, knownFaults } from './expected.ts'
import type { JobName } from './jobs.ts'
import { formatTable, openTrial, runnable, type Trial, type Verdicts } from './outcomes.ts'
import { waysOf, type Way } from './rounds.ts'

interface Options {
  readonly testedWays?: readonly Way[]
  readonly systems?: Systems
  readonly northScheduler?: InstalledName
}

export function outcomeSuite(
  title: string,
  variant: Variant,
  selected: readonly JobName[],
  {
    northScheduler,
    testedWays = waysOf({ variant, northScheduler }),
    systems = 'published',
  }: Options = {},
): void {
  const t = suite(title)
  const jobs = runnable(variant, selected)
  const rounds = new Map<Way, Promise<Verdicts>>()
  const columns = new Map<Way, Verdicts>()
  let trial: Trial
  t.before(
    async (ctx) => void (trial = await openTrial(ctx, { variant, jobs, systems, northScheduler })),
  )
  t.after(() => void (columns.size > 0 && process.stdout.write(`\n${formatTable(columns)}`)))

  for (const way of testedWays) {
    for (const name of jobs) {
      t(`${name}, ${way}`, async () => {
        // The first test of a way runs all jobs.
        if (!rounds.has(way)) rounds.set(way, trial.run(way))
        columns.set(way, await rounds.get(way)!)
        const { outcome, why, diagnosis } = columns.get(way)!.get(name)!
        const expected = expectedOf({ variant, northScheduler }, name, way)
        const seen = `${outcome}${why && `: ${why}`}\n${diagnosis}`
        const fault = knownFaults[expected ?? '']
        if (fault === undefined) {
          assert.ok(
            (outcome === expected || expected === '?') && outcome !== 'wrong',
            `expected ${expected}, got ${seen}`,
          )
        } else assert.ok(outcome === 'wrong', `expected the known fault that ${fault}, got ${seen}`)
        if (variant === 'refusing') assert.ok(trial.centers.refusals() > 0, 'the host has refused')
      })
    }
  }
}
