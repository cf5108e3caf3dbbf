// Registers one test for each ordinary job and stage, which compares its outcome with the recorded one.

import { assert, invariant, suite } from '../../harness.ts'
import type { InstalledName } from '../installed-schedulers.ts'
import type { Systems, Variant } from './centers.ts'
import { expectedOf, knownFaults } from './expected.ts'
import type { JobName } from './jobs.ts'
import { formatTable, openTrial, runnable, type Trial, type Verdicts } from './outcomes.ts'
import { waysOf, type Way } from './rounds.ts'

/** A round of jobs. Its variant and jobs default to those of the suite. */
interface Stage {
  readonly way: Way
  readonly variant?: Variant
  readonly jobs?: readonly JobName[]
}

interface Options {
  /** Default: one for each way. */
  readonly stages?: readonly Stage[]
  readonly systems?: Systems
  readonly northScheduler?: InstalledName
}

export function outcomeSuite(
  title: string,
  initial: Variant,
  selected: readonly JobName[],
  {
    northScheduler,
    stages = waysOf({ variant: initial, northScheduler }).map((way) => ({ way })),
    systems = 'published',
  }: Options = {},
): void {
  const t = suite(title)
  const plan = { variant: initial, jobs: runnable(initial, selected), systems, northScheduler }
  let trial: Trial
  t.before(async (ctx) => void (trial = await openTrial(ctx, plan)))

  for (const { way, variant = initial, jobs = plan.jobs } of stages) {
    const run = async (): Promise<Verdicts> => {
      const { centers } = trial
      await centers.changeTo(variant)
      const refusals = centers.refusals()
      const verdicts = await trial.run(way, jobs)
      process.stdout.write(`\n${variant}:\n${formatTable(new Map([[way, verdicts]]))}`)
      if (variant === 'refusing') assert.ok(centers.refusals() > refusals, 'the host has refused')
      return verdicts
    }
    let round: Promise<Verdicts> | undefined
    for (const name of jobs) {
      t(`${name}, ${variant}, ${way}`, async () => {
        // The first test of a stage runs all its jobs.
        round ??= run()
        const { outcome, why, diagnosis } = (await round).get(name)!
        const expected = expectedOf({ variant, northScheduler }, name, way)
        const seen = `${outcome}${why && `: ${why}`}\n${diagnosis}`
        const fault = knownFaults[expected ?? '']
        if (fault === undefined) {
          const message = `expected ${expected}, got ${seen}`
          invariant(() => assert.ok(outcome !== 'wrong', message))
          assert.ok(outcome === expected || expected === '?', message)
        } else assert.ok(outcome === 'wrong', `expected the known fault that ${fault}, got ${seen}`)
      })
    }
  }
}
