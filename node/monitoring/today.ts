// Summarizes the site's current status and today's activity for the administrator, and samples the
// same values for the history.

import type { TodayResponse } from '../../protocol/api/console.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import { dayMs } from '../../protocol/base/units.ts'
import type { MeasuredDriver } from '../scheduler/measured-driver.ts'
import { clock } from '../system/clock.ts'
import type { Measurements } from '../system/measurements.ts'
import type { History, OwnSample } from '../views/site/history.ts'
import { waitingNow } from '../views/site/queue-view.ts'
import type { Trade } from '../views/site/trade.ts'
import type { Tally } from './tally.ts'

const hoursShownMs = dayMs / 2

/** Returns a sampler. Each call yields the counts since the previous call. */
export function ownSamples(
  tables: Tables,
  { bids, tasks }: Pick<Tally, 'bids' | 'tasks'>,
): () => OwnSample {
  const counted = (): Omit<OwnSample, 'tasksWaiting'> => ({
    callsWon: bids.won,
    callsLost: bids.lost,
    tasksOwn: tasks.own,
    tasksOfOthers: tasks.others,
    tasksLost: tasks.lost,
  })
  let last = counted()
  return () => {
    const [before, next] = [last, counted()]
    last = next
    return {
      tasksWaiting: waitingNow(tables).tasks,
      callsWon: next.callsWon - before.callsWon,
      callsLost: next.callsLost - before.callsLost,
      tasksOwn: next.tasksOwn - before.tasksOwn,
      tasksOfOthers: next.tasksOfOthers - before.tasksOfOthers,
      tasksLost: next.tasksLost - before.tasksLost,
    }
  }
}

export async function todayView(
  {
    tables,
    history,
    trade,
    driver,
    measures,
  }: {
    readonly tables: Tables
    readonly history: Pick<History, 'readOwn'>
    readonly trade: Pick<Trade, 'today'>
    readonly driver: Pick<MeasuredDriver, 'outage'>
    readonly measures: Pick<Measurements, 'scheduler'>
  },
  now = clock.now(),
): Promise<TodayResponse> {
  const fromEpochMs = now - (now % dayMs)
  const shownFromMs = now - hoursShownMs
  const points = await history.readOwn(Math.min(fromEpochMs, shownFromMs))
  const today = points.filter(({ epochMs }) => epochMs >= fromEpochMs)
  const sum = (of: 'tasksOwn' | 'tasksOfOthers' | 'tasksLost'): number =>
    today.reduce((all, point) => all + point[of], 0)
  const { earned, spent } = await trade.today(now)
  const { tasks, sinceEpochMs } = waitingNow(tables)
  const silence = driver.outage()
  return {
    fromEpochMs,
    earned: String(earned),
    spent: String(spent),
    tasksOwn: sum('tasksOwn'),
    tasksOfOthers: sum('tasksOfOthers'),
    tasksLost: sum('tasksLost'),
    tasksWaiting: tasks,
    ...(sinceEpochMs !== undefined && { waitsSinceEpochMs: sinceEpochMs }),
    schedulerSeconds: measures.scheduler.look.worst(),
    ...(silence && { silentSinceEpochMs: silence.sinceEpochMs }),
    points: points.filter(({ epochMs }) => epochMs >= shownFromMs),
  }
}
