// [NATIVE-2] Polls the home's scheduler for the jobs that users have submitted to it through
// gridnode, with one query for all of them.
//
// Invariant: a task that the daemon cannot see is not reported as finished, unless the daemon has
// seen its job before, or nobody has looked for a month.

import type { JobId } from '../../../protocol/base/ids.ts'
import {
  addRanges,
  commonRanges,
  formatRanges,
  rangesOf,
  rangesValues,
  subtractRanges,
} from '../../../protocol/base/ranges.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { newMsMax, type NativeRow } from '../../../protocol/rules/jobs/native/native-job.ts'
import type { Loop } from '../../loop/loop.ts'
import { get, viewOf } from '../../loop/tables.ts'
import { BatchDriver } from '../../scheduler/batch/driver.ts'
import type { Driver, Submission } from '../../scheduler/driver.ts'
import {
  nativeDialectOf,
  observeJobs,
  type NativeDialect,
  type NativeShell,
  type Observed,
} from '../../scheduler/native/observe.ts'
import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import type { Logger } from '../../system/logger.ts'
import { forwardedJobs, pollProxies } from './watch-proxies.ts'

export interface NativeWatch {
  /** Whether the daemon can observe users' jobs in the site's scheduler. */
  readonly isAvailable: boolean
  /** Call when a job is new, or its state is about to change. */
  pollSoon(): void
  /** [NATIVE-11] Returns undefined if the scheduler cannot take the job. */
  submitCommand(submission: Submission, signal: AbortSignal): Promise<readonly string[] | undefined>
  stop(): Promise<void>
}

interface WatchParts {
  readonly loop: Loop
  readonly logger: Logger
  /** Undefined if the site's scheduler takes no native jobs. */
  readonly scheduler: NativeScheduler | undefined
}

export interface NativeScheduler {
  readonly dialect: NativeDialect
  readonly shell: NativeShell
  readonly driver: BatchDriver
}

export function nativeSchedulerOf(driver: Driver): NativeScheduler | undefined {
  const dialect = nativeDialectOf(driver.kind)
  return dialect && driver instanceof BatchDriver
    ? { dialect, shell: driver.shell, driver }
    : undefined
}

/** What the daemon remembers of a job since it has started. */
interface Memory {
  wasSeen: boolean
  /** Since when the scheduler has given no reason for a wait, and has lacked some tasks. */
  newSinceMs?: number | undefined
  missingSinceMs?: number | undefined
  reported?: string
}

const pauseMsMin = 1_000
const pauseMsMax = 10_000
const historyGapMsMin = 3_000
const historyGapMsMax = 60_000
/** Longer than the delay with which schedulers write their accounting. */
const missingMsMax = 60_000
const unseenMsMax = 30 * 86_400_000

const ifOpen = ({ native, proxy, state }: Job): string | undefined =>
  native && !proxy && state.kind !== 'ended' ? 'open' : undefined

export function watchNative({ loop, logger, scheduler }: WatchParts): NativeWatch {
  const stopping = new AbortController()
  let memories = new Map<JobId, Memory>()
  let [pauseMs, historyDueMs, historyGapMs] = [pauseMsMin, 0, historyGapMsMin]
  let timer: { readonly dueMs: number; stop(): void } | undefined
  let running: Promise<void> | undefined
  let [isFailing, proxiesDueMs] = [false, 0]

  function schedule(): void {
    const dueMs = clock.monotonicMs() + pauseMs
    if (!scheduler || stopping.signal.aborted || running || (timer && timer.dueMs <= dueMs)) return
    timer?.stop()
    const started = clock.after(pauseMs, () => {
      timer = undefined
      running = round().finally(() => {
        running = undefined
        if (openJobs().length + forwardedJobs(loop).length > 0) schedule()
      })
    })
    timer = { dueMs, stop: () => started.stop() }
  }

  function openJobs(): Job[] {
    return viewOf(loop.tables)
      .having('jobs', ifOpen, 'open')
      .map(([, job]) => job)
  }

  async function round(): Promise<void> {
    const startMs = clock.monotonicMs()
    pauseMs = Math.min(pauseMsMax, pauseMs * 1.3)
    try {
      if (startMs >= proxiesDueMs) {
        proxiesDueMs = startMs + pauseMsMax
        await pollProxies(loop, scheduler!.shell, stopping.signal)
      }
      await poll(openJobs(), startMs)
      isFailing = false
    } catch (error) {
      if (!isFailing && !stopping.signal.aborted) {
        logger.warn("cannot query users' jobs in the scheduler", { error: messageOf(error) })
      }
      isFailing = true
    }
    // A slow scheduler is queried for at most a fifth of the time.
    pauseMs = Math.max(pauseMs, 4 * (clock.monotonicMs() - startMs))
  }

  async function poll(jobs: readonly Job[], nowMs: number): Promise<void> {
    memories = new Map(jobs.map(({ id }) => [id, memories.get(id) ?? { wasSeen: false }]))
    if (jobs.length === 0) return
    const watched = jobs.map(({ native, user, submittedEpochMs }) => ({
      id: native!.id,
      user,
      taskIndices: native!.taskIndices,
      tasks: addRanges(native!.here, native!.away),
      submittedEpochMs,
    }))
    const readsHistory = nowMs >= historyDueMs
    const all = await observeJobs(scheduler!, watched, { readsHistory, signal: stopping.signal })
    if (readsHistory) {
      const isComplete = all.every(({ missing }) => missing.length === 0)
      historyGapMs = isComplete ? historyGapMsMin : Math.min(historyGapMsMax, historyGapMs * 1.3)
      historyDueMs = nowMs + historyGapMs
    }
    for (const [at, job] of jobs.entries()) {
      const memory = memories.get(job.id)!
      const observed = readsHistory && memory.wasSeen ? withCancelled(job, all[at]!) : all[at]!
      const report = reportOf(job, observed, memory, { nowMs, readsHistory })
      // Tasks that return from other sites have rows that were reported before.
      const text = JSON.stringify([report, job.native!.here])
      if (text === memory.reported) continue
      memory.reported = text
      pauseMs = pauseMsMin
      loop.push({ kind: 'nativeObserved', job: job.id, ...report })
    }
  }

  /** Grid Engine has no record of a task that was cancelled before it started, so none is awaited. */
  function withCancelled({ id, state, native }: Job, { rows, missing }: Observed): Observed {
    if (missing.length === 0 || native!.commands.length > 0) return { rows, missing }
    const { dropped = [] } = get(loop.tables, 'jobOrders', id) ?? {}
    const here = commonRanges(missing, native!.here)
    const cancelled = rangesOf(
      [...rangesValues(state.kind === 'cancelling' ? here : commonRanges(here, dropped))].filter(
        (task) => get(loop.tables, 'homeTasks', taskKey(id, task))!.state === 'queued',
      ),
    )
    if (cancelled.length === 0) return { rows, missing }
    const row = { tasks: formatRanges(cancelled), state: 'cancelled' } as const
    return { rows: [row, ...rows], missing: subtractRanges(missing, cancelled) }
  }

  schedule()
  return {
    isAvailable: scheduler !== undefined,
    pollSoon() {
      pauseMs = pauseMsMin
      schedule()
    },
    submitCommand: async (submission, signal) =>
      scheduler && isWithinAbilities(submission, scheduler.driver)
        ? scheduler.driver.submitCommand(submission, signal)
        : undefined,
    async stop() {
      stopping.abort()
      timer?.stop()
      await running
    },
  }
}

/** The driver's command would omit what it cannot express. */
function isWithinAbilities({ resources }: Submission, { abilities }: BatchDriver): boolean {
  const { chunks = [], gpusPerTask = 0 } = resources
  return (
    (abilities.nodes || chunks.every(({ nodes }) => nodes === 1)) &&
    (abilities.chunks || chunks.length <= 1) &&
    (abilities.gpus || gpusPerTask === 0)
  )
}

function reportOf(
  { native }: Job,
  { rows, missing }: Observed,
  memory: Memory,
  { nowMs, readsHistory }: { readonly nowMs: number; readonly readsHistory: boolean },
): { readonly rows: readonly NativeRow[]; readonly isIncomplete: boolean } {
  memory.wasSeen ||= rows.length > 0
  const hasNew = rows.some(({ state }) => state === 'new')
  memory.newSinceMs = hasNew ? (memory.newSinceMs ?? nowMs) : undefined
  memory.missingSinceMs = missing.length > 0 ? (memory.missingSinceMs ?? nowMs) : undefined
  const isOld = nowMs - (memory.newSinceMs ?? nowMs) >= newMsMax
  const current = rows.map((row): NativeRow =>
    row.state === 'new' && isOld ? { ...row, state: 'ready' } : row,
  )
  const isGone = memory.wasSeen
    ? nowMs - (memory.missingSinceMs ?? nowMs) >= missingMsMax
    : clock.now() - (native!.unseenEpochMs ?? Infinity) >= unseenMsMax
  if (missing.length > 0 && isGone && readsHistory) {
    return {
      rows: [...current, { tasks: formatRanges(missing), state: 'gone' }],
      isIncomplete: false,
    }
  }
  return { rows: current, isIncomplete: missing.length > 0 && !memory.wasSeen }
}
