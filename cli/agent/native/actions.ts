// Performs the actions of one native job's hand-over, and collects what it observes.

import type { Action, Observation, Outcome } from '../../../protocol/agent/hand-over-types.ts'
import type { NativeJobs, NativeWork } from '../../../protocol/api/native/native-jobs.ts'
import {
  commonRanges,
  formatRanges,
  rangesHave,
  rangesOf,
  rangesValues,
  type Ranges,
} from '../../../protocol/base/ranges.ts'
import type { NativeUpdate } from '../../../protocol/rules/jobs/native/native-job.ts'
import type { Context } from '../../base/command.ts'
import { CommandFailure, failure, isUnreachable, messageOf } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import type { NativeRecords, Snapshot, HeldTasks } from '../../batch/native/native-records.ts'
import { storeOutputs } from '../../batch/native/outputs.ts'
import { placeholderLock, unsuccessfulTasks } from '../../batch/native/parents-and-end.ts'
import { register } from '../../batch/native/registration.ts'
import { removeScript } from '../../batch/native/stored-script.ts'
import { translatingCommands } from '../../batch/native/submit-commands.ts'
import { updateNative } from '../../jobs/native/owner-scheduler.ts'
import { taskRanges } from '../../jobs/task-rows.ts'
import { knownMisses, scriptKey } from '../../results/check/misses/memory.ts'
import { openOutdated, type Outdated } from '../../results/check/misses/outdated-files.ts'
import { isCopiedBack, requireRecord } from '../../results/lost-records.ts'
import { rowsOf } from '../../results/open-jobs.ts'
import { expiredJobs, openRecords } from '../../results/records.ts'
import { markDiscardedRun } from '../../results/write-streams.ts'
import type { Placeholder } from '../placeholder.ts'
import { throttleOf } from './movable.ts'
import type { openPreparer } from './prepare.ts'
import { adoptSnapshot, compareSnapshot, type PlannedJob } from './snapshot.ts'
import { limitForGap } from './time-limit.ts'

export type JobName = Pick<HeldTasks, 'id' | 'array' | 'taskIndices'>

/** How jobs are kept in the home's scheduler: as held jobs, or with proxies. */
export interface Custody {
  readonly records: NativeRecords
  list(): Promise<NativeJobs>
  /** Excludes the user's other processes. Returns the function that releases the lock. */
  lock(name: string): Promise<() => void>
  placeholder(acting: Acting): Promise<Placeholder>
  /** @throws CommandFailure `not_portable` */
  requireMovable(job: PlannedJob, acting: Acting): Promise<void>
  /** [FORWARD-3] Says what a snapshot is waiting for, and '' at its end. */
  showStep?(job: string, step: string): void
  /** [NATIVE-15] */
  withRequest(job: PlannedJob, acting: Acting): Promise<PlannedJob['plan']>
}

/** What the hand-overs of all jobs share. */
export interface Shared extends Custody {
  readonly context: Context
  readonly prepare: ReturnType<typeof openPreparer>
}

/** One job while its actions follow each other. */
export interface Acting extends Shared {
  readonly job: string
  listed: NativeJobs
  /** The result of the latest comparison. */
  current?: { readonly snapshot: Snapshot; readonly outdated: Outdated }
  unlock?: (() => void) | undefined
  readonly stop: AbortController
}

const holdsLock = 'holds'
const done: Outcome = { kind: 'done' }

const indexes = new WeakMap<NativeJobs, { open: Set<string>; work: Map<string, NativeWork> }>()

/** If the scheduler hides jobs from the daemon, a listing has all of a user's, and each is observed. */
export function indexOf(listed: NativeJobs) {
  return indexes.getOrInsertComputed(listed, () => ({
    open: new Set(listed.open),
    work: new Map(listed.work.map((one) => [one.job, one])),
  }))
}

/** Most rounds need little of this, so files are read on demand. */
export function observe(
  { context, records }: Shared,
  job: string,
  listed: NativeJobs,
): Observation {
  let plan: Observation['plan'] | null = null
  const readPlan = (): Observation['plan'] => {
    const { plan: stored, isChanged = false } = records.jobs.get(job) ?? {}
    return (
      stored && {
        beginEpochMs: stored.beginEpochMs,
        throttle: throttleOf(stored),
        needsPause:
          indexOf(listed).work.get(job)?.array === true &&
          translatingCommands.some((one) => one.scheduler === listed.scheduler && one.pausesArrays),
        // Without its facts, the job would run differently at another site.
        isChanged: isChanged || !stored.variables.facts,
        get isUntried() {
          const isChecked = stored.env['GRIDNODE_BATCH_CHECK'] !== 'off'
          return isChecked && !knownMisses(context, scriptKey(stored.batch))
        },
      }
    )
  }
  return {
    isOpen: indexOf(listed).open.has(job),
    work: indexOf(listed).work.get(job),
    get plan() {
      return plan === null ? (plan = readPlan()) : plan
    },
    get isDelivered() {
      return openRecords(context.terminal).get(job)?.whole !== false
    },
  }
}

export function nameOf({
  records,
  job,
  listed,
}: Pick<Acting, 'records' | 'job' | 'listed'>): JobName {
  const known = records.held.get(job) ?? indexOf(listed).work.get(job)
  const { id, array, taskIndices } = known!
  return { id, array, taskIndices }
}

export async function perform(acting: Acting, action: Action): Promise<Outcome> {
  switch (action.kind) {
    case 'lock': {
      const release = await acting.lock(holdsLock)
      await refresh(acting).catch((error: unknown) => {
        release()
        throw error
      })
      acting.unlock = release
      return done
    }
    case 'unlock':
      acting.unlock?.()
      acting.unlock = undefined
      return done
    case 'prepare':
      return acting
        .prepare(plannedJob(acting), {
          review: (job) =>
            acting.requireMovable(job, acting).then(() => acting.withRequest(job, acting)),
          signal: acting.stop.signal,
          show: (step) => acting.showStep?.(acting.job, step),
          ask: (notes) => report(acting, { copy: { ...notes, tasks_max: action.tasksMax } }),
        })
        .finally(() => acting.showStep?.(acting.job, ''))
    case 'compare':
      return compare(acting, action)
    case 'report':
      await report(acting, action.update)
      return done
    case 'observe':
      return { kind: 'done', tasks: await (await acting.placeholder(acting)).observe(action.tasks) }
    case 'claim': {
      // The claim is stored, so a dependent job that is submitted after this check sees it.
      const release = await acting.lock(placeholderLock)
      await acting.requireMovable(plannedJob(acting), acting).finally(release)
      return { kind: 'done', tasks: await (await acting.placeholder(acting)).claim(action.tasks) }
    }
    case 'leave':
      return leave(acting, action)
    case 'release':
      return release(acting, action.tasks)
    case 'throttle':
      await (await acting.placeholder(acting)).throttle(action.tasks)
      return done
    case 'finish':
      return finish(acting, action.tasks)
    case 'close':
      await close(acting)
      return done
    case 'abort':
      acting.stop.abort()
      return done
  }
}

async function refresh(acting: Acting): Promise<void> {
  acting.listed = await acting.list()
}

function workOf({ job, listed }: Acting): NativeWork {
  return indexOf(listed).work.get(job)!
}

function plannedJob(acting: Acting): PlannedJob {
  const plan = acting.records.jobs.get(acting.job)?.plan
  if (!plan) throw failure('not_portable', 'its record in your state directory is gone')
  return { context: acting.context, work: workOf(acting), plan }
}

async function report(acting: Acting, update: NativeUpdate): Promise<void> {
  const expected = update.copy && workOf(acting).expectedEpochMs
  const timed = expected ? { ...update, copy: { ...update.copy, expected_ms: expected } } : update
  await updateNative(acting.context, acting.job, timed)
  await refresh(acting)
}

async function compare(
  acting: Acting,
  { snapshot: id, isReview }: Extract<Action, { kind: 'compare' }>,
): Promise<Outcome> {
  const job = plannedJob(acting)
  if (isReview) await acting.requireMovable(job, acting)
  const snapshot = acting.records.snapshots.get(acting.job)
  if (snapshot?.idAtHosts !== id) return { kind: 'stale', path: 'its snapshot' }
  const secondsMax = isReview && limitForGap(job.work, snapshot, job.context.terminal.nowEpochMs())
  if (secondsMax) {
    acting.records.snapshots.put(acting.job, { ...snapshot, secondsMax })
    return { kind: 'stale', path: 'its time limit' }
  }
  const epochMs =
    (job.work.isSent && snapshot.record.snapshot?.epochMs) || job.context.terminal.nowEpochMs()
  const found = await compareSnapshot(job, snapshot)
  if (found.kind === 'stale')
    return { kind: 'stale', path: printable(found.path), isRepeated: !!snapshot.changed?.length }
  acting.current = { snapshot, outdated: { epochMs, ...found.changes } }
  return done
}

async function leave(
  acting: Acting,
  { tasks, fence }: Extract<Action, { kind: 'leave' }>,
): Promise<Outcome> {
  const { context, job } = acting
  const { snapshot, outdated } = acting.current!
  if (!workOf(acting).isSent) adoptSnapshot(context, snapshot)
  const table = openOutdated(context)
  const delivered = new Set(openRecords(context.terminal).get(job)?.brought)
  const kept = Object.entries(table.get(job) ?? {}).filter(([task]) => !delivered.has(Number(task)))
  const added = [...rangesValues(tasks)].map((task) => [task, outdated] as const)
  table.put(job, Object.fromEntries([...kept, ...added]))
  await report(acting, { leave: { tasks: formatRanges(tasks), fence } })
  return done
}

/** An output file that cannot be written must not keep the task held. */
async function release(acting: Acting, tasks: Ranges): Promise<Outcome> {
  const { context, job } = acting
  const records = openRecords(context.terminal)
  const record = records.get(job)
  const isPaused = acting.records.held.get(job)?.pausedEpochMs !== undefined
  try {
    // Most tasks of a paused array have never left.
    const left = isPaused
      ? rangesOf(Object.keys(openOutdated(context).get(job) ?? {}).map(Number))
      : tasks
    const [row] = record ? await rowsOf(context, [job]) : []
    for (const task of row ? rangesValues(commonRanges(tasks, left)) : []) {
      await markDiscardedRun(records, { record: record!, row: row!, task })
    }
  } catch (error) {
    const what = `the output of job ${nameOf(acting).id} has lines of a discarded run`
    records.addNotes(expiredJobs, `gridnode: ${what}: ${printable(messageOf(error))}\n`)
  }
  if (isPaused) return resume(acting)
  await (await acting.placeholder(acting)).release(tasks)
  return done
}

/** [NATIVE-16] The scheduler may then end the array by itself, so the results must be in place. */
async function resume(acting: Acting): Promise<Outcome> {
  const { context, job } = acting
  const [row] = await rowsOf(context, [job])
  const away = taskRanges(row?.native?.away ?? '')
  const record = row && (await requireRecord(context, openRecords(context.terminal), row))
  if (
    !row ||
    row.taskRows.some((one) => rangesHave(away, one.task) && !isCopiedBack(row, record, one))
  )
    return { kind: 'waits' }
  const unsuccessful = commonRanges(away, unsuccessfulTasks(context, row))
  const placeholder = await acting.placeholder(acting)
  const unlock = await acting.lock(placeholderLock)
  await placeholder.resume!(away, { unsuccessful }).finally(unlock)
  return done
}

async function finish(acting: Acting, tasks: Ranges): Promise<Outcome> {
  const { context, records, job } = acting
  const unlock = await acting.lock(placeholderLock)
  try {
    const held = records.held.get(job)
    const [row] = held ? await rowsOf(context, [job]) : []
    // The daemon still lists a job that has become known to it since the last round.
    if (row && row.endedEpochMs === undefined) return { kind: 'failed' }
    const record = row && (await requireRecord(context, openRecords(context.terminal), row))
    if (record?.whole === false) return { kind: 'waits' }
    if (row)
      await (
        await acting.placeholder(acting)
      ).finish(tasks, { unsuccessful: unsuccessfulTasks(context, row) })
    else if (held) {
      // The ID may belong to another job by now.
      const what = `the site no longer has job ${held.id}; if the scheduler still holds it, cancel it`
      openRecords(context.terminal).addNotes(expiredJobs, `gridnode: ${what}\n`)
    }
    // A dependent job that is submitted next must not wait for this placeholder.
    records.held.remove(job)
    return done
  } finally {
    unlock()
  }
}

/** Handles a job that the daemon does not list as unfinished. */
async function close({ context, records, job }: Acting): Promise<void> {
  const record = records.jobs.get(job)
  if (record?.registration) {
    const { id } = record.registration
    {
      await register(context, job, record).catch((error: unknown) => {
        if (isUnreachable(error)) throw error
        const text = `gridnode: job ${id} is not known to gridnode: ${printable(messageOf(error))}\n`
        openRecords(context.terminal).addNotes(expiredJobs, text)
      })
      return
    }
  }
  const [row] = await rowsOf(context, [job])
  if (row && row.endedEpochMs === undefined) return
  // A job that the daemon has lost may still need its script.
  if (row) {
    // The output stays in its files if the daemon has no space for it.
    await storeOutputs(context, row).catch((error: unknown) => {
      if (!(error instanceof CommandFailure) || isUnreachable(error)) throw error
    })
    removeScript(record?.scriptPath)
    records.awaiting.remove(job)
  }
  records.snapshots.remove(job)
  records.settings.remove(job)
  records.jobs.remove(job)
}
