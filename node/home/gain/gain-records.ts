// Records what the site gains from the federation, and reports it for a period.

import { join } from 'node:path'
import { savedWaitMethod, savedWaitWindow } from '../../../protocol/accounting/saved-wait.ts'
import {
  addGain,
  gainDaysMax,
  noGain,
  type ClusterReport,
  type ClusterRun,
  type GainDay,
  type GainResponse,
  type GainSums,
} from '../../../protocol/api/gain.ts'
import { list, openRecord } from '../../../protocol/base/shape.ts'
import type { Tables, Write } from '../../../protocol/base/tables.ts'
import { dayMs, minuteMs } from '../../../protocol/base/units.ts'
import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import type { Logger } from '../../system/logger.ts'
import {
  dayOf,
  dayShape,
  openDailyTotals,
  readStored,
  signedShape,
  sumsShape,
  writeStored,
} from './daily-totals.ts'
import { openOutcomes } from './outcomes.ts'
import { openRecentRuns, recentRunsShape } from './recent-runs.ts'

export interface GainRecords {
  /** Takes the writes of each step, before they are applied. */
  writing(writes: readonly Write[]): void
  /** [GAIN-3] */
  noteReport(report: ClusterReport): Promise<void>
  /** The period includes the days of both times, as far as they are recorded. */
  read(query: GainQuery): Promise<GainResponse>
  /** The totals since the records began. `proxies` needs a current report of the service. */
  metrics(): { readonly total: GainSums; readonly proxies: number | undefined }
  /** [NAME-9] Returns whether there were records of the user. */
  erase(user: string): Promise<boolean>
  stop(): void
}

interface GainQuery {
  readonly fromEpochMs: number
  readonly untilEpochMs: number
  readonly user?: string | undefined
}

interface Parts {
  readonly directory: string
  readonly tables: Tables
  readonly site: string
  readonly logger: Pick<Logger, 'warn'>
  /** The name of the jobs that test overflow. */
  readonly testName: string
  /** Whether the daemon follows this job of the scheduler itself. */
  isNative(run: ClusterRun): Promise<boolean>
  now(): number
}

const storedShape = openRecord({
  sinceEpochMs: signedShape,
  total: sumsShape,
  days: list(dayShape, { max: 10 * gainDaysMax }),
  runs: recentRunsShape,
})

const unobserved =
  'The saved wait is estimated only while the overflow service runs, because it needs the waits of ' +
  'all jobs of the cluster.'

export function openGainRecords(parts: Parts): GainRecords {
  const { site, logger, now } = parts
  const directory = join(parts.directory, 'gain')
  const path = join(directory, 'recent.json')
  const stored = readStored(path, storedShape, logger)
  const totals = openDailyTotals({ directory, logger, stored: stored?.days ?? [] })
  let sinceEpochMs = stored?.sinceEpochMs ?? now()
  let total = addGain(noGain, stored?.total ?? {})
  let proxies = { count: 0, epochMs: -Infinity }
  let isChanged = false

  const add = (user: string, more: Partial<GainSums>, day = dayOf(now())): void => {
    if (Object.values(more).every((value) => value === 0)) return
    totals.add(day, user, more)
    total = addGain(total, more)
    sinceEpochMs = Math.min(sinceEpochMs, now())
    isChanged = true
  }
  const runs = openRecentRuns({ site, stored: stored?.runs, now, add })
  const observe = openOutcomes({ ...parts, runs, add })
  const save = (): void => {
    if (!isChanged) return
    const days = totals.storeBefore(dayOf(now()) - savedWaitWindow.settledDays - 1)
    writeStored(path, { sinceEpochMs, total, days, runs: runs.stored() })
    isChanged = false
  }
  /** No job depends on the report. */
  const attempt = (action: () => void): void => {
    try {
      action()
    } catch (error) {
      logger.warn('cannot record the gain', { error: messageOf(error) })
    }
  }
  const timer = clock.every(minuteMs, () => {
    attempt(runs.estimate)
    attempt(save)
  })
  return {
    writing: (writes) => attempt(() => observe(writes)),
    async noteReport(report) {
      proxies = { count: report.proxies, epochMs: now() }
      isChanged ||= report.runs.length > 0
      const ended = runs.noteReport(report.runs)
      for (const tasks of Map.groupBy(ended, ({ arrayId }) => arrayId).values()) {
        if (!(await parts.isNative(tasks[0]!))) add(tasks[0]!.user, { stayedJobs: tasks.length })
      }
    },
    async read({ fromEpochMs, untilEpochMs, user }) {
      runs.estimate()
      const last = dayOf(Math.min(untilEpochMs, now()))
      const first = Math.max(
        dayOf(Math.max(fromEpochMs, sinceEpochMs)),
        dayOf(now()) - gainDaysMax + 1,
      )
      const days: GainDay[] = []
      for (let day = first; day <= last; day++) {
        days.push({ epochMs: day * dayMs, ...totals.read(day, user) })
        await clock.sleep(0)
      }
      const sums = days.reduce<GainSums>(addGain, noGain)
      return {
        site,
        ...(user !== undefined && { user }),
        fromEpochMs: days[0]?.epochMs ?? dayOf(fromEpochMs) * dayMs,
        untilEpochMs: days.at(-1)?.epochMs ?? dayOf(untilEpochMs) * dayMs,
        sinceEpochMs,
        total: sums,
        method: runs.isObserved() || sums.estimatedJobs > 0 ? savedWaitMethod : unobserved,
        days,
      }
    },
    metrics: () => ({
      total,
      proxies: now() - proxies.epochMs < minuteMs ? proxies.count : undefined,
    }),
    async erase(user) {
      runs.erase(user)
      const isFound = await totals.erase(user)
      isChanged = true
      save()
      return isFound
    },
    stop() {
      timer.stop()
      attempt(save)
    },
  }
}
