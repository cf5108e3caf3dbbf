// Checks adoption after a lapse against what the schedulers ran: a started task that nothing has
// replaced is not terminated or discarded, and a replaced run is not claimed.
// Jobs on which their owner has acted are exempt, because the owner may end or move a run.

import { trancheIdOf, type SiteName, type TrancheId } from '../../../protocol/base/ids.ts'
import { parseRanges, rangesHave, rangesValues } from '../../../protocol/base/ranges.ts'
import type { Write } from '../../../protocol/base/tables.ts'
import type { HomeTask, HomeTranche } from '../../../protocol/machine/model/home-records.ts'
import type { Ack, Message } from '../../../protocol/machine/model/messages.ts'
import { taskKey, type CoreTables } from '../../../protocol/machine/model/tables.ts'
import type { HoldRecord } from '../../../protocol/rules/ledger/tables.ts'
import type { Machine } from '../site/machine.ts'
import { requireThat } from './oracle.ts'

const law = 'adoption after a lapse'

/** By home, as `tranche/task`: the runs that it has seen started. */
const seenStarted = new WeakMap<Machine, Set<string>>()

function stored<K extends keyof CoreTables>(
  { disk }: Machine,
  table: K,
  key: string,
): CoreTables[K] | undefined {
  return disk.get(table, key) as CoreTables[K] | undefined
}

/** Runs before a batch is written. */
export function checkAdoptionWrites(machine: Machine, writes: readonly Write[]): void {
  const started = seenStarted.get(machine) ?? new Set()
  seenStarted.set(machine, started)
  for (const { table, value } of writes) {
    if (value === undefined) continue
    if (table === 'ledgerHolds') checkClaim(machine, value as HoldRecord)
    if (table === 'homeTasks') {
      const { tranche, task, state } = value as HomeTask
      if (state === 'running' || state === 'returning') started.add(`${tranche}/${task}`)
    }
  }
}

/** [ADOPT-3] [ADOPT-4] No acknowledgment ends a run that is still the only one of its task. */
export function checkAdoptionSent(home: Machine, to: SiteName, message: Message): void {
  if (message.kind !== 'acks') return
  for (const ack of message.acks) {
    const tranche = stored(home, 'homeTranches', ack.tranche)
    // A site that reports on another host's tranche receives `lapsed`, which ends nothing.
    if (tranche?.host !== to) continue
    if (tranche.state.kind === 'settled' || !isCovered(home, tranche)) continue
    for (const task of endedBy(ack, tranche)) {
      requireThat(
        !isOnlyRun(home, tranche, task),
        law,
        () => `${home.identity.site} tells ${to} to discard ${tranche.id}/${task}, its only run`,
      )
    }
  }
}

function endedBy({ directive, dropped = '' }: Ack, { tasks, taken }: HomeTranche): number[] {
  const ended = directive === 'lapsed' ? tasks : parseRanges(dropped, { last: 1e9 })!
  return [...rangesValues(ended)].filter((task) => !rangesHave(taken, task))
}

/** [ADOPT-6] A final claim omits the runs of tasks that have started elsewhere since. */
function checkClaim(host: Machine, hold: HoldRecord): void {
  if (hold.host !== host.identity.site || hold.claimedFinal === 0) return
  const before = stored(host, 'ledgerHolds', hold.sid)
  const home = host.world.machine(hold.home)
  const tranche = home && stored(home, 'homeTranches', trancheIdOf(hold.sid))
  if (before?.claimedFinal !== 0 || !tranche || !isCovered(home, tranche)) return
  if (!isSteady(home) || !isSteady(host)) return
  const payable = [...rangesValues(tranche.tasks)].filter((task) => {
    if (!hasStarted(host, tranche.id, task)) return false
    const later = stored(home, 'homeTasks', taskKey(tranche.job, task))
    const isReplaced = later?.tranche !== tranche.id && (later?.report?.started_ms ?? 0) > 0
    // A run that its host stopped is charged although the task runs again [RUN-6].
    const { how } = stored(host, 'hostTasks', taskKey(tranche.id, task)) ?? {}
    // So is one that its owner has discarded [MISS-2].
    const isDiscarded = later?.discarded?.tranche === tranche.id
    // And one that has failed at a faulty place [FAIL-4].
    const hasFailed =
      rangesHave(tranche.taken, task) && later?.failedAt?.some(({ site }) => site === hold.host)
    return !isReplaced || isDiscarded || hasFailed || how === 'stopped' || how === 'requeued'
  })
  requireThat(
    hold.used.tasks <= Math.max(before.used.tasks, payable.length),
    law,
    () =>
      `${hold.host} claims ${hold.used.tasks} tasks of ${tranche.id}; ${payable.length} are its`,
  )
}

/** Returns whether only a loss of contact can have separated the tranche from its tasks. */
function isCovered(home: Machine, tranche: HomeTranche): boolean {
  const host = home.world.machine(tranche.host)
  const hasActed = (stored(home, 'jobOrders', tranche.job)?.heard.length ?? 0) > 0
  const isIntact = (one: Machine): boolean =>
    one.restores === 0 && one.disk.damage() === undefined && !one.isGone
  return (
    host !== undefined &&
    tranche.hold !== '' &&
    !tranche.stop &&
    !tranche.machine &&
    !hasActed &&
    home.world.profile.liar === undefined &&
    isIntact(home) &&
    isIntact(host) &&
    !home.process?.loop.tables.get('counters')?.has('results_given_up')
  )
}

function isOnlyRun(home: Machine, tranche: HomeTranche, task: number): boolean {
  const { state } = stored(home, 'homeTasks', taskKey(tranche.job, task)) ?? {}
  // [NATIVE-5] Such a task returns to its scheduler, where the daemon cannot hold it.
  if (stored(home, 'jobs', tranche.job)?.native) return false
  if (state !== 'waiting' && state !== 'queued') return false
  if (!seenStarted.get(home)?.has(`${tranche.id}/${task}`)) return false
  if (!isHealthy(home.world.machine(tranche.host)!, tranche.id, task)) return false
  return [...home.disk.records('homeTranches').keys()].every((id) => {
    const other = stored(home, 'homeTranches', id)!
    if (id === tranche.id || other.job !== tranche.job) return true
    return !hasStarted(home.world.machine(other.host)!, id, task)
  })
}

function hasStarted({ scheduler }: Machine, tranche: string, task: number): boolean {
  return scheduler.starts.has(`${tranche}/${task}`)
}

/** Returns whether the task runs at its host or has ended by itself. */
function isHealthy(host: Machine, tranche: TrancheId, task: number): boolean {
  const known = stored(host, 'hostTasks', taskKey(tranche, task))
  return known?.state === 'running' || (known?.state === 'ended' && known.how === 'exited')
}

function isSteady({ skewMs, profile }: Machine): boolean {
  return skewMs === profile.skewMs
}
