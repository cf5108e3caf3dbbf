// [NATIVE-7] Resolves a Slurm dependency on a job that has run at other sites. Slurm knows only that
// job's cancelled placeholder.

import { commonRanges, type Ranges } from '../../../base/ranges.ts'

export interface FinishedParent {
  readonly id: number
  /** The tasks that have not succeeded. */
  readonly unsuccessful: Ranges
}

export interface ResolvedDependency {
  /** The conditions on other jobs, in the syntax of --dependency. */
  readonly remaining: string
  /** Returns which of a dependent job's tasks can never start. It has none unless it is an array. */
  never(tasks: Ranges | undefined): Ranges | 'all'
}

interface Condition {
  readonly kind: string
  /** A job or task, with the delay of `after`. '' for `singleton`. */
  readonly job: string
}

/**
 * Returns undefined if the dependency does not name the parent.
 *
 * @param text as given to sbatch, or as squeue prints it: `afterok:12_*(unfulfilled),singleton`
 */
export function afterParent(text: string, parent: FinishedParent): ResolvedDependency | undefined {
  const isAny = text.includes('?')
  const all = conditionsOf(text)
  const isOwn = ({ job }: Condition): boolean => Number.parseInt(job) === parent.id
  const own = all.filter(isOwn)
  if (own.length === 0) return undefined
  const others = all.filter((one) => !isOwn(one))
  const isMet = isAny
    ? own.some((one) => isSatisfied(one, parent))
    : own.every((one) => isSatisfied(one, parent))
  const remaining = textOf(isAny && isMet ? [] : others, isAny ? '?' : ',')
  const hasAlternative = isAny && others.length > 0
  return {
    remaining,
    never(tasks) {
      if (hasAlternative) return []
      if (!isMet) return 'all'
      if (!own.some(({ kind }) => kind === 'aftercorr') || parent.unsuccessful.length === 0)
        return []
      return tasks ? commonRanges(tasks, parent.unsuccessful) : 'all'
    },
  }
}

/** Returns the jobs whose start the dependency waits for. */
export function awaitedStarts(text: string): number[] {
  return conditionsOf(text).flatMap(({ kind, job }) =>
    kind === 'after' ? Number.parseInt(job) : [],
  )
}

/**
 * Removes the `after` conditions that a start at another site has met. Returns undefined if there
 * are none.
 *
 * @param minutesSinceStart for the jobs that have left, and whose tasks have all started
 */
export function afterStarts(
  text: string,
  minutesSinceStart: ReadonlyMap<number, number | undefined>,
): string | undefined {
  const all = conditionsOf(text)
  const others = all.filter(({ kind, job }) => {
    const minutes = kind === 'after' ? minutesSinceStart.get(Number.parseInt(job)) : undefined
    return minutes === undefined || minutes < Number(job.split('+')[1] ?? 0)
  })
  if (others.length === all.length) return undefined
  return text.includes('?') ? '' : textOf(others, ',')
}

function textOf(conditions: readonly Condition[], separator: string): string {
  return conditions
    .map(({ kind, job }) => (job === '' ? kind : `${kind}:${job.replace('_*', '')}`))
    .join(separator)
}

function conditionsOf(text: string): Condition[] {
  return text
    .replaceAll(/\(\w*\)/g, '')
    .split(/[,?]/)
    .flatMap((part) => {
      const [kind = '', ...jobs] = part.trim().split(':')
      // A bare ID is the old form of afterany.
      if (/^\d/.test(kind)) return { kind: 'afterany', job: kind }
      return (jobs.length > 0 ? jobs : ['']).map((job) => ({ kind, job }))
    })
}

function isSatisfied({ kind, job }: Condition, { unsuccessful }: FinishedParent): boolean {
  const task = /_(\d+)/.exec(job)?.[1]
  const failed = task ? commonRanges(unsuccessful, [[Number(task), Number(task)]]) : unsuccessful
  if (kind === 'afterok') return failed.length === 0
  return kind !== 'afternotok' || failed.length > 0
}
