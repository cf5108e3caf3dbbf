// [GAIN-3] [GAIN-4] Keeps the recent runs at the home and at other sites, and estimates the saved wait from them.
//
// Invariant: the totals contain the latest estimate of each departure exactly once.

import { estimateSavedWaits, savedWaitWindow } from '../../../protocol/accounting/saved-wait.ts'
import { observedRunFields, type ClusterRun, type GainSums } from '../../../protocol/api/gain.ts'
import {
  integer,
  list,
  openRecord,
  optional,
  text,
  type Shaped,
} from '../../../protocol/base/shape.ts'
import { dayMs, hourMs, minuteMs } from '../../../protocol/base/units.ts'
import { BoundedMap } from '../../system/bounded-map.ts'
import { dayOf, signedShape } from './daily-totals.ts'

const count = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
const { jobsMax } = savedWaitWindow
const departureShape = openRecord({
  ...observedRunFields,
  user: text({ bytesMax: 256 }),
  /** Slurm's ID of a forwarded job. */
  id: optional(count),
  day: count,
  saved: optional(
    openRecord({ seconds: signedShape, lowSeconds: signedShape, highSeconds: signedShape }),
  ),
})
const homeRunShape = openRecord({ ...observedRunFields, id: count, isGuest: optional(count) })

export const recentRunsShape = openRecord({
  departures: list(departureShape, { max: jobsMax }),
  homeRuns: list(homeRunShape, { max: jobsMax }),
  returned: list(count, { max: jobsMax }),
  /** The service has reported from the first time to the second. */
  observedEpochMs: count,
  reportedEpochMs: count,
  /** The latest end of a run at the home that is no longer kept. */
  forgottenEpochMs: count,
})

type Departure = Shaped<typeof departureShape>
type HomeRun = Shaped<typeof homeRunShape>

export interface RecentRuns {
  noteDeparture(departure: Omit<Departure, 'day' | 'saved'>): void
  /** The later runs of this Slurm job do not count. */
  noteReturn(id: number): void
  hasReturned(id: number): boolean
  /** Returns the runs that are the first news of a job's end at the home. */
  noteReport(runs: readonly ClusterRun[]): ClusterRun[]
  /** Whether the service reports the cluster's jobs. */
  isObserved(): boolean
  estimate(): void
  erase(user: string): void
  stored(): Shaped<typeof recentRunsShape>
}

interface Parts {
  readonly site: string
  readonly stored: Shaped<typeof recentRunsShape> | undefined
  now(): number
  add(user: string, more: Partial<GainSums>, day: number): void
}

/** A shorter pause in the reports hides only short jobs. */
const gapMsMax = hourMs
/** The first report also has the jobs that Slurm still lists, by default for this long. */
const listedMs = 5 * minuteMs
/** An estimate blocks the daemon for about 20 ms per thousand runs, which this keeps below 1% of the time. */
const pauseMsPerThousand = 3_000

const keyOf = ({ id, startEpochMs }: Pick<HomeRun, 'id' | 'startEpochMs'>): string =>
  `${id} ${startEpochMs}`

export function openRecentRuns({ site, stored, now, add }: Parts): RecentRuns {
  let departures = [...(stored?.departures ?? [])]
  const homeRuns = new Map(stored?.homeRuns.map((one) => [keyOf(one), one]))
  const returned = new BoundedMap<number, true>(jobsMax)
  for (const id of stored?.returned ?? []) returned.set(id, true)
  /** Only Slurm knows when a forwarded job became eligible, and its partition. */
  const proxies = new BoundedMap<number, Pick<Departure, 'eligibleEpochMs' | 'partition'>>(jobsMax)
  let { observedEpochMs = 0, reportedEpochMs = 0, forgottenEpochMs = 0 } = stored ?? {}
  let hasNews = true
  let last = { epochMs: 0, pauseMs: 0 }

  const isObserved = (): boolean => now() - reportedEpochMs <= gapMsMax
  const withProxy = (one: Departure): Departure => {
    const proxy = one.id === undefined ? undefined : proxies.get(one.id)
    return proxy && proxy.eligibleEpochMs <= one.startEpochMs ? { ...one, ...proxy } : one
  }
  function trim(): void {
    const oldestEpochMs = now() - savedWaitWindow.days * dayMs
    departures = departures.filter(({ endEpochMs }) => endEpochMs! > oldestEpochMs).slice(-jobsMax)
    const nowEpochMs = now()
    const endOf = (run: HomeRun): number => likelyEnd(run, nowEpochMs) ?? nowEpochMs
    for (const one of [...homeRuns.values()].sort((a, b) => endOf(a) - endOf(b))) {
      if (homeRuns.size <= jobsMax && endOf(one) > oldestEpochMs) break
      homeRuns.delete(keyOf(one))
      forgottenEpochMs = Math.max(forgottenEpochMs, one.endEpochMs ?? 0)
    }
  }
  return {
    noteDeparture(departure) {
      departures.push(withProxy({ ...departure, day: dayOf(now()) }))
      if (departures.length > 2 * jobsMax) trim()
      hasNews = true
    },
    noteReturn: (id) => void returned.set(id, true),
    hasReturned: (id) => returned.has(id),
    noteReport(runs) {
      if (!isObserved()) observedEpochMs = now() - listedMs
      reportedEpochMs = now()
      if (runs.length === 0) return []
      const ended: ClusterRun[] = []
      for (const run of runs) {
        const { kind, user: _, home, arrayId: __, isFinal, ...observed } = run
        const { id, eligibleEpochMs, endEpochMs, partition } = observed
        if (kind === 'proxy') proxies.set(id, { eligibleEpochMs, ...(partition && { partition }) })
        const isForgotten = (endEpochMs ?? Infinity) <= forgottenEpochMs
        if (kind === 'proxy' || isForgotten || homeRuns.get(keyOf(run))?.endEpochMs) continue
        const isGuest = home !== undefined && home !== site
        homeRuns.set(keyOf(run), { ...observed, ...(isGuest && { isGuest: 1 }) })
        if (isFinal && kind === 'job' && !returned.has(id)) ended.push(run)
      }
      departures = departures.map(withProxy)
      if (homeRuns.size > 2 * jobsMax) trim()
      hasNews = true
      return ended
    },
    isObserved,
    estimate() {
      const nowEpochMs = now()
      if (Math.abs(nowEpochMs - last.epochMs) < last.pauseMs) return
      const settledEpochMs = nowEpochMs - savedWaitWindow.settledDays * dayMs
      const isOpen = ({ startEpochMs, eligibleEpochMs, day }: Departure): boolean =>
        (startEpochMs > settledEpochMs || day >= dayOf(nowEpochMs) - 1) &&
        startEpochMs >= observedEpochMs &&
        eligibleEpochMs >= forgottenEpochMs
      if (!hasNews || !isObserved() || !departures.some(isOpen)) return
      hasNews = false
      trim()
      const thousands = Math.floor((departures.length + homeRuns.size) / 1_000)
      last = { epochMs: nowEpochMs, pauseMs: thousands * pauseMsPerThousand }
      const homeJobs = Array.from(homeRuns.values(), (one) => ({
        ...one,
        endEpochMs: likelyEnd(one, nowEpochMs),
        isGuest: !!one.isGuest,
      }))
      const estimates = estimateSavedWaits({ departures, homeJobs, nowEpochMs })
      departures = departures.map((one, at) => {
        if (!isOpen(one)) return one
        const { saved: before, ...departure } = one
        const saved = estimates[at]
        add(one.user, sumsOf(before, -1), one.day)
        add(one.user, sumsOf(saved, 1), one.day)
        return { ...departure, ...(saved && { saved }) }
      })
    },
    erase(user) {
      departures = departures.map((one) => (one.user === user ? { ...one, user: '' } : one))
    },
    stored() {
      trim()
      return {
        departures,
        homeRuns: [...homeRuns.values()],
        returned: [...returned.keys()],
        observedEpochMs,
        reportedEpochMs,
        forgottenEpochMs,
      }
    },
  }
}

/** The end of a run is lost if the service is down meanwhile. */
function likelyEnd(run: HomeRun, nowEpochMs: number): number | undefined {
  const limitEpochMs = run.startEpochMs + run.limitSeconds * 1_000
  return run.endEpochMs ?? (limitEpochMs + hourMs < nowEpochMs ? limitEpochMs : undefined)
}

function sumsOf(saved: Departure['saved'], sign: 1 | -1): Partial<GainSums> {
  if (!saved) return {}
  return {
    estimatedJobs: sign,
    savedSeconds: sign * saved.seconds,
    savedSecondsLow: sign * saved.lowSeconds,
    savedSecondsHigh: sign * saved.highSeconds,
  }
}
