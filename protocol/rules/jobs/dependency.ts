// Evaluates job dependencies: determines which tasks still wait for other jobs of the same home.
// The home's record of those jobs is authoritative, wherever they ran.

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

/** The state of a job that other jobs depend on. */
export interface Parent {
  /** Time by which all of its tasks had started or finished; 0 if some have not. */
  readonly begunEpochMs: number
  /** How the job ended. Undefined while the job is open. */
  readonly end?: {
    readonly how: 'done' | 'failed' | 'cancelled' | 'expired'
    readonly epochMs: number
  }
  task(number: number): 'open' | 'done' | 'over'
}

interface KnownJobs {
  readonly nowMs: number
  /** Returns undefined if the job is unknown or was purged. */
  parent(job: string): Parent | undefined
  /** Returns the id of a job for messages. */
  label?(job: string): string
  /** An earlier open job with the same owner and name, or ''. */
  readonly earlier: string
}

/** The result of evaluating a job's dependencies. */
export interface WaitState {
  /** Tasks whose dependencies are satisfied. */
  readonly ready: Ranges
  /** Tasks whose dependencies can never be satisfied. */
  readonly dead: Ranges
  /** Time at which the earliest pending delay expires. */
  readonly untilMs: number | undefined
  /** Message that describes the unmet dependencies; '' if all tasks are ready. */
  readonly words: string
  /** The jobs that the message refers to. */
  readonly jobs?: readonly string[]
}

/** [JOB-9] Combines the dependencies: either all of them or any one must be satisfied. */
export function waitStateOf(
  tasks: Ranges,
  { after = [], after_any: anyOne = 0 }: Pick<JobDocument, 'after' | 'after_any'>,
  knownJobs: KnownJobs,
): WaitState {
  if (after.length === 0) return { ready: tasks, dead: emptyRanges, untilMs: undefined, words: '' }
  const each = after.map((dependency) => ({
    ...evaluateDependency(tasks, dependency, knownJobs),
    job: dependency.kind === 'singleton' ? knownJobs.earlier : dependency.job,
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
function evaluateDependency(
  tasks: Ranges,
  dependency: Dependency,
  knownJobs: KnownJobs,
): WaitState {
  const { kind, delay_seconds: delay } = dependency
  const id = kind === 'singleton' ? knownJobs.earlier : dependency.job
  const job = knownJobs.label?.(id) ?? id
  const all = { ready: tasks, dead: emptyRanges, untilMs: undefined, words: '' }
  const waits = (message: string): WaitState => ({ ...all, ready: emptyRanges, words: message })
  const never = (message: string): WaitState => ({ ...waits(message), dead: tasks })
  if (kind === 'singleton') {
    return knownJobs.earlier === '' ? all : waits(`for job ${job} with the same name to finish`)
  }
  const parent = knownJobs.parent(id)
  if (!parent) return never(`dependency ${kind}:${job} can never be satisfied: job not found`)
  const from = (sinceMs: number): WaitState => {
    const untilMs = sinceMs + delay * 1000
    if (knownJobs.nowMs >= untilMs) return all
    return { ...waits(`for ${formatDuration(delay)} after job ${job}`), untilMs }
  }
  const { end } = parent
  const bad = end
    ? never(`dependency ${kind}:${job} can never be satisfied: the job's final state is ${end.how}`)
    : undefined
  switch (kind) {
    case 'after': {
      const since = parent.begunEpochMs > 0 ? parent.begunEpochMs : end?.epochMs
      return since === undefined ? waits(`for job ${job} to start`) : from(since)
    }
    case 'afterany':
      return end ? from(end.epochMs) : waits(`for job ${job} to finish`)
    case 'afterok':
      if (!end) return waits(`for job ${job} to succeed`)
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
  const message =
    dead.length > 0
      ? `dependency aftercorr:${job} can never be satisfied: its task ${dead[0]!} did not succeed`
      : `for the corresponding task of job ${job} to succeed`
  return { ready: rangesOf(ready), dead: rangesOf(dead), untilMs: undefined, words: message }
}
