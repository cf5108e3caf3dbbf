// [STAY-4] Keeps the causes that owners and the overflow service report, and samples the jobs that
// wait because of them.
//
// Invariant: the site also works without the file.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { inspect } from 'node:util'
import type { OverflowStays, StaysResponse } from '../../../protocol/api/stays.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import { integer, jobId, list, openRecord, shaped, text } from '../../../protocol/base/shape.ts'
import { minuteMs } from '../../../protocol/base/units.ts'
import { stayCauseShape } from '../../../protocol/handling/stay-causes.ts'
import type { HomeTask, Job } from '../../../protocol/machine/model/home-records.ts'
import type { Self } from '../../../protocol/machine/model/tables.ts'
import { beginTurn } from '../../../protocol/machine/model/turn.ts'
import { dependsOnSettings, type StayCause } from '../../../protocol/rules/jobs/stay-reasons.ts'
import type { Loop } from '../../loop/loop.ts'
import { resident, viewOf } from '../../loop/tables.ts'
import type { Watchers } from '../../loop/watchers.ts'
import { clock } from '../../system/clock.ts'
import { parseJson } from '../../system/decoding.ts'
import { messageOf } from '../../system/failure.ts'
import { replaceFile } from '../../system/files.ts'
import type { Logger } from '../../system/logger.ts'
import { waitingOf } from './job-causes.ts'
import {
  staysResponse,
  withInterval,
  withoutUser,
  type Total,
  type Waiting,
} from './stay-totals.ts'

export interface StayRecords {
  /** The causes that owners have reported, for jobs that are open or have just ended. */
  readonly causes: Map<JobId, StayCause>
  /** [STAY-3] `revision` changes with the settings. `isFirst`: there was no current report. */
  setOverflow(report: OverflowStays): { revision: number; isFirst: boolean }
  read(days: number): Promise<StaysResponse>
  /** The tasks that waited at the last sample, by the code of their cause. */
  waitingByCode(): Record<string, number>
  /** Removes a user's name from the totals. Returns whether they had it. */
  erase(user: string): boolean
  stop(): Promise<void>
}

interface Parts {
  readonly directory: string
  readonly loop: Loop
  readonly watchers: Watchers
  readonly logger: Pick<Logger, 'warn'>
  self(): Self
  /** [STAY-5] Returns what decides which files may leave. */
  settings(): unknown
}

const count = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
const bounds = { max: 10_000_000 }
const storedShape = openRecord({
  revision: count,
  causes: list(openRecord({ job: jobId(), cause: stayCauseShape }), bounds),
  totals: list(
    openRecord({
      day: count,
      user: text({ bytesMax: 256 }),
      cause: stayCauseShape,
      coreSeconds: count,
    }),
    bounds,
  ),
})

const complete = { depth: null, maxArrayLength: null, maxStringLength: null }
const sampleMs = minuteMs
/** Nothing is known about a longer gap between two samples. */
const gapMsMax = 5 * minuteMs
/** The overflow service reports every 10 s while it runs. */
const reportMsMax = minuteMs
/** A sample takes at most a fifth of the daemon's time, in slices of this length. */
const sliceMs = 5
const freshJobsMax = 200

export function openStayRecords(parts: Parts): StayRecords {
  const { logger, loop } = parts
  const path = join(parts.directory, 'stay-reasons.json')
  const stored = readStored(path, logger)
  const causes = new Map(stored.causes.map(({ job, cause }) => [job, cause]))
  let totals: readonly Total[] = stored.totals
  let waiting: readonly Waiting[] = []
  let ended: readonly JobId[] = []
  let overflow = { jobs: [] as OverflowStays['jobs'], epochMs: 0 }
  let [revision, saved, sampledEpochMs] = [stored.revision, '', clock.now()]
  let sampling: Promise<void> | undefined
  const stopping = new AbortController()

  const save = (): void => {
    if (saved === '' && causes.size + totals.length === 0) return
    const current = JSON.stringify({
      revision,
      causes: [...causes].map(([job, cause]) => ({ job, cause })),
      totals,
    })
    if (current !== saved) replaceFile(path, current, 0o600)
    saved = current
  }
  const take = async (): Promise<void> => {
    const current = Number.parseInt(
      sha256Hex(inspect(await parts.settings(), complete)).slice(0, 12),
      16,
    )
    if (current !== revision) await reconsider(parts, causes)
    revision = current
    const untilEpochMs = clock.now()
    const forwarded = untilEpochMs - overflow.epochMs < reportMsMax ? overflow.jobs : []
    waiting = [...(await waitingJobs(parts, causes, stopping.signal)), ...forwarded]
    const fromEpochMs = Math.max(sampledEpochMs, untilEpochMs - gapMsMax)
    totals = withInterval(totals, waiting, { fromEpochMs, untilEpochMs })
    sampledEpochMs = untilEpochMs
  }
  const sample = (): Promise<void> => (sampling ??= take().finally(() => (sampling = undefined)))
  const warn = (error: unknown): void =>
    logger.warn('cannot record why jobs stay', { error: messageOf(error) })
  let ticks = 0
  const timer = clock.every(sampleMs, () => {
    // The agent still asks for the cause of a forwarded job after its end.
    if (++ticks % (gapMsMax / sampleMs) === 0) {
      for (const job of ended) causes.delete(job)
      ended = [...causes.keys()].filter(
        (job) => resident(loop.tables, 'jobs', job)?.state.kind !== 'open',
      )
    }
    sample().then(save).catch(warn)
  })
  sample().catch(warn)
  return {
    causes,
    setOverflow({ jobs }) {
      const isFirst = clock.now() - overflow.epochMs >= gapMsMax
      // The service also sees the jobs of the batch commands, and its report can outlast them.
      const nativeIds = new Set<number>()
      for (const { native, proxy } of (loop.tables.get('jobs')?.values() ?? []) as Iterable<Job>)
        if (native && !proxy) nativeIds.add(native.id)
      overflow = { jobs: jobs.filter(({ id }) => !nativeIds.has(id)), epochMs: clock.now() }
      return { revision, isFirst }
    },
    async read(days) {
      // With a long queue, the previous sample must do.
      if ((loop.tables.get('jobs')?.size ?? 0) <= freshJobsMax) await sample()
      return staysResponse(totals, waiting, { days, nowEpochMs: clock.now() })
    },
    waitingByCode() {
      const counts: Record<string, number> = {}
      for (const { cause, tasks } of waiting) counts[cause.code] = (counts[cause.code] ?? 0) + tasks
      return counts
    },
    erase(user) {
      const isFound = totals.some((one) => one.user === user)
      totals = withoutUser(totals, user)
      save()
      return isFound
    },
    async stop() {
      timer.stop()
      stopping.abort()
      await Promise.allSettled([sampling]).then(save).catch(warn)
    },
  }
}

function readStored(path: string, logger: Parts['logger']) {
  try {
    const read = existsSync(path)
      ? shaped(storedShape, parseJson(readFileSync(path, 'utf8')))
      : undefined
    if (read?.ok) return read.value
    if (read) throw new Error(read.refusal.detail)
  } catch (error) {
    logger.warn('cannot read why jobs have stayed; the totals start again', {
      path,
      error: messageOf(error),
    })
  }
  return { revision: 0, causes: [], totals: [] }
}

/** [STAY-5] */
async function reconsider({ loop, watchers }: Parts, causes: StayRecords['causes']): Promise<void> {
  for (const [job, cause] of new Map(causes)) {
    const { native, proxy, state } = resident(loop.tables, 'jobs', job) ?? {}
    if (
      state?.kind !== 'open' ||
      proxy ||
      native?.staysBecause === undefined ||
      !dependsOnSettings(cause)
    )
      continue
    await watchers.request(loop, { kind: 'nativeUpdated', job, update: {}, isReconsidered: true })
  }
}

async function waitingJobs(
  { loop: { tables }, self }: Parts,
  causes: StayRecords['causes'],
  signal: AbortSignal,
): Promise<Waiting[]> {
  const queued = new Map<string, number>()
  const { site } = self()
  for (const { job, state, host } of (tables.get('homeTasks')?.values() ??
    []) as Iterable<HomeTask>)
    if (state === 'queued' && host === site) queued.set(job, (queued.get(job) ?? 0) + 1)
  const waiting: Waiting[] = []
  let resumedMs = clock.monotonicMs()
  for (const id of Array.from(tables.get('jobs')?.keys() ?? [])) {
    if (clock.monotonicMs() - resumedMs > sliceMs) {
      await clock.sleep(4 * sliceMs)
      if (signal.aborted) break
      resumedMs = clock.monotonicMs()
    }
    const job = resident(tables, 'jobs', id)
    if (job?.state.kind !== 'open') continue
    const turn = beginTurn(self(), viewOf(tables), clock.now())
    const one = waitingOf(turn, job, {
      reported: causes.get(job.id),
      queuedHere: queued.get(id) ?? 0,
    })
    if (one) waiting.push(one)
  }
  return waiting
}
