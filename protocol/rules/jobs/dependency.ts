// Decides which tasks of a job still wait for other jobs of the same home. What counts is what the
// home knows of those jobs, wherever they ran.

import {
  addRanges,
  commonRanges,
  emptyRanges,
  rangesOf,
  rangesSize,
  rangesValues,
  subtractRanges,
  type Ranges,
} from '../../base/ranges.ts'
import { formatDuration } from '../../base/units.ts'
import type { JobDocument } from './job.ts'

export type Dependency = NonNullable<JobDocument['after']>[number]

/** The state of a job that others wait for. */
export interface Parent {
  /** When all of its tasks had begun or were over; 0: not yet. */
  readonly begunEpochMs: number
  /** Undefined while the job is open. */
  readonly end?: {
    readonly how: 'done' | 'failed' | 'cancelled' | 'expired'
    readonly epochMs: number
  }
  task(number: number): 'open' | 'done' | 'over'
}

export interface KnownJobs {
  readonly nowMs: number
  /** Undefined when the job is not known (any more). */
  parent(job: string): Parent | undefined
  /** An earlier job of the same owner and name that is open, or ''. */
  readonly earlier: string
}

/** Which tasks wait, and for what. */
export interface WaitState {
  /** Tasks that wait for nothing any more. */
  readonly ready: Ranges
  /** Tasks that would wait for ever. */
  readonly dead: Ranges
  /** When a delay ends that some task waits for. */
  readonly untilMs: number | undefined
  /** What the other tasks wait for, or why tasks are dead; '' when all are ready. */
  readonly words: string
  /** The jobs that `words` names. */
  readonly jobs?: readonly string[]
}

/** [JOB-9] Combines the dependencies: all must be fulfilled, or one of them. */
export function waitStateOf(
  tasks: Ranges,
  { after = [], after_any: anyOne = 0 }: Pick<JobDocument, 'after' | 'after_any'>,
  family: KnownJobs,
): WaitState {
  if (after.length === 0) return { ready: tasks, dead: emptyRanges, untilMs: undefined, words: '' }
  const each = after.map((dependency) => ({
    ...standingOfOne(tasks, dependency, family),
    job: dependency.kind === 'singleton' ? family.earlier : dependency.job,
  }))
  const [union, common] = [addRanges, commonRanges]
  const [ofReady, ofDead] = anyOne === 1 ? [union, common] : [common, union]
  const both = {
    ready: each.map((one) => one.ready).reduce((left, right) => ofReady(left, right)),
    dead: each.map((one) => one.dead).reduce((left, right) => ofDead(left, right)),
  }
  const dead = subtractRanges(both.dead, both.ready)
  const times = each.flatMap(({ untilMs }) => untilMs ?? [])
  const isOpen = ({ ready }: WaitState): boolean => rangesSize(subtractRanges(tasks, ready)) > 0
  const unmet = each.filter(rangesSize(dead) > 0 ? (one) => rangesSize(one.dead) > 0 : isOpen)
  const named = unmet.slice(0, 3)
  const more = unmet.length > 3 ? `, and ${unmet.length - 3} more` : ''
  const joined = named.map((one) => one.words).join(anyOne === 1 ? ' or ' : ', ')
  return {
    ready: both.ready,
    dead,
    untilMs: times.length === 0 ? undefined : times.reduce((a, b) => Math.min(a, b)),
    words: `${joined}${more}`,
    ...(named.length > 0 && { jobs: [...new Set(named.map((one) => one.job))] }),
  }
}

/** [JOB-8] Checks one dependency. */
function standingOfOne(tasks: Ranges, dependency: Dependency, family: KnownJobs): WaitState {
  const { kind, job, delay_seconds: delay } = dependency
  const all = { ready: tasks, dead: emptyRanges, untilMs: undefined, words: '' }
  const waits = (words: string): WaitState => ({ ...all, ready: emptyRanges, words })
  const never = (words: string): WaitState => ({ ...waits(words), dead: tasks })
  if (kind === 'singleton') {
    return family.earlier === '' ? all : waits(`for job ${family.earlier} of the same name to end`)
  }
  const parent = family.parent(job)
  if (!parent) return never(`${kind} job ${job} can never be: it is not known here any more`)
  const from = (sinceMs: number): WaitState => {
    const untilMs = sinceMs + delay * 1000
    if (family.nowMs >= untilMs) return all
    return { ...waits(`for ${formatDuration(delay)} after job ${job}`), untilMs }
  }
  const { end } = parent
  const bad = end ? never(`${kind} job ${job} can never be: it ended ${end.how}`) : undefined
  switch (kind) {
    case 'after': {
      const since = parent.begunEpochMs > 0 ? parent.begunEpochMs : end?.epochMs
      return since === undefined ? waits(`for job ${job} to begin`) : from(since)
    }
    case 'afterany':
      return end ? from(end.epochMs) : waits(`for job ${job} to end`)
    case 'afterok':
      if (!end) return waits(`for job ${job} to be done`)
      return end.how === 'done' ? from(end.epochMs) : bad!
    case 'afternotok':
      if (!end) return waits(`for job ${job} to fail`)
      return end.how === 'done' ? bad! : from(end.epochMs)
    case 'aftercorr':
      return byTask(tasks, job, parent)
  }
}

function byTask(tasks: Ranges, job: string, parent: Parent): WaitState {
  const [ready, dead]: [number[], number[]] = [[], []]
  for (const task of rangesValues(tasks)) {
    const state = parent.task(task)
    if (state === 'done') ready.push(task)
    else if (state === 'over' || parent.end) dead.push(task)
  }
  const words =
    dead.length > 0
      ? `aftercorr job ${job} can never be: its task ${dead[0]!} was not done`
      : `for the same task of job ${job} to be done`
  return { ready: rangesOf(ready), dead: rangesOf(dead), untilMs: undefined, words }
}
