// Computes the files that the tasks of a case leave when they run directly, one after another. It
// knows how each task has ended for its user, and nothing of how gridnode has decided that.

import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { editScript, literalScript, type Case, type Job, type Step } from './case.ts'
import type { Bench } from './site.ts'
import { jobDirectory, readTree, removeTree, writeTree, type Tree } from './tree.ts'

export interface Ending {
  readonly job: number
  readonly task: number
  /** An `own failure` has the exit code of its script. A `stopped` task was cancelled or lost. */
  readonly kind: 'completed' | 'own failure' | 'invalid' | 'not applied' | 'stopped' | 'not run'
}

export interface Oracle {
  /**
   * Yields the results for each serial order, the most likely first: one tree for each subset of the
   * tasks that may have had only a part of their effect. The first tree has all of them.
   */
  serial(): AsyncIterable<readonly Tree[]>
  /** Yields the results of all subsets of the tasks and edits, which have every legitimate content. */
  partial(): AsyncIterable<Tree>
}

/** A task, a local job, or the local edits. */
interface Unit {
  readonly job?: Job
  readonly script: string
  readonly isWhole: boolean
}

/** @param isUndisturbed whether a task that fails by itself must have all of its effect too */
export function openOracle(
  { shell, directory }: Pick<Bench, 'shell' | 'directory'>,
  one: Case,
  {
    endings,
    isUndisturbed,
  }: { readonly endings: readonly Ending[]; readonly isUndisturbed: boolean },
): Oracle {
  const lastStep = ({ id }: Job): number => one.steps.findLastIndex(({ job }) => job === id)
  const units = one.jobs
    .toSorted((a, b) => lastStep(a) - lastStep(b))
    .flatMap((job): Unit[] => {
      const script = `${job.opening?.command ?? ''}\n${literalScript(job)}`
      if (job.isLocal) return [{ job, script, isWhole: true }]
      return endings
        .filter((it) => it.job === job.id && it.kind !== 'invalid' && it.kind !== 'not run')
        .map(({ task, kind }) => ({
          job,
          script: (job.tasks > 1 ? `SLURM_ARRAY_TASK_ID=${task}` : '') + script,
          isWhole: kind === 'completed' || (kind === 'own failure' && isUndisturbed),
        }))
    })
  units.push(...one.edits.map((edit) => ({ script: editScript(edit), isWhole: true })))
  const results = new Map<string, Tree>()
  const run = async (order: readonly Unit[]): Promise<Tree> => {
    const key = order.map((unit) => units.indexOf(unit)).join()
    if (!results.has(key)) {
      const home = mkdtempSync(join(directory, 'direct-'))
      writeTree(home, one.files)
      await shell.run(
        jobDirectory(home),
        order.map(({ script }) => script),
      )
      results.set(key, readTree(home))
      removeTree(home)
    }
    return results.get(key)!
  }
  return {
    async *serial() {
      for (const order of orders(one, units))
        yield await Promise.all(subsets(order, ({ isWhole }) => isWhole).map(run))
    },
    async *partial() {
      for (const order of orders(one, units))
        for (const subset of subsets(order, () => false)) yield await run(subset)
    },
  }
}

function* orders(one: Case, units: readonly Unit[]): Generator<Unit[]> {
  if (units.length === 0) yield []
  for (const [at, first] of units.entries()) {
    if (units.some(({ job }) => job && first.job && follows(one, first.job, job))) continue
    for (const rest of orders(one, units.toSpliced(at, 1))) yield [first, ...rest]
  }
}

/** A job follows those on which it depends, and the local jobs that have ended before its submission. */
function follows(one: Case, job: Job, earlier: Job): boolean {
  const indexOf = (kind: Step['kind'], { id }: Job): number =>
    one.steps.findIndex((step) => step.kind === kind && step.job === id)
  if (earlier.isLocal) return indexOf('finish', earlier) < indexOf('start', job)
  const parent = one.jobs.find(({ id }) => id === job.after?.job)
  return parent !== undefined && (parent === earlier || follows(one, parent, earlier))
}

function subsets(units: readonly Unit[], isRequired: (unit: Unit) => boolean): Unit[][] {
  return units.reduce<Unit[][]>(
    (all, unit) => [...all.map((one) => [...one, unit]), ...(isRequired(unit) ? [] : all)],
    [[]],
  )
}
