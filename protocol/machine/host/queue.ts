// Estimates when a task would start here, for bids. Uses the host's own records: what runs and for
// how long at most, what waits and in which order, and what is reserved. The scheduler is not
// asked, because the answer to a call must not wait for it.

import { compareBytes } from '../../base/ids.ts'
import { rangesSize, rangesValues } from '../../base/ranges.ts'
import type { Announcement } from '../../rules/market/announce.ts'
import { secondsUntilStart, type HostQueue, type TaskNeed } from '../../rules/market/queue-wait.ts'
import type { HostContract, HostTranche } from '../model/host-records.ts'
import { taskKey } from '../model/tables.ts'
import type { Turn } from '../model/turn.ts'
import { capacityIn, inQueue, leftByOthers, type Counts } from './capacity.ts'
import { takesRoom } from './records.ts'

type Running = HostQueue['running'][number]
type Waiting = HostQueue['waiting'][number]

/** So many tasks are looked at one by one. Any further ones count as waiting. */
const lookedAtMax = 2_000

interface Place {
  /** Of the scheduler, where a row of the price list names one. */
  readonly queue?: string | undefined
  /** Only among tasks of other sites, which have so many cores together. */
  readonly guestCores?: number
}

/** Seconds until a task as in the call would start at the latest, if it were taken now. */
export function queueSeconds(
  turn: Turn,
  call: Announcement,
  { queue, guestCores }: Place = {},
): number {
  const { view } = turn
  const { cores, memory_mib: memoryMib, walltime_seconds: walltimeSeconds } = call
  const isGuest = call.home !== turn.self.site
  const counts: Counts =
    guestCores === undefined ? inQueue(queue) : ({ home }) => home !== turn.self.site
  const running = kept(turn, counts)
  const waiting: Waiting[] = []
  let lookedAt = 0
  for (const tranche of openTranches(turn)) {
    const contract = view.get('hostContracts', tranche.contract)
    if (!contract || !counts(contract)) continue
    lookedAt += rangesSize(tranche.tasks)
    const runs = lookedAt > lookedAtMax ? [] : runningOf(turn, tranche, contract)
    running.push(...runs)
    const count = tranche.open - runs.length
    const { walltimeSeconds: each } = contract
    // Jobs of this site go before waiting ones of other sites.
    const isBefore = isGuest || contract.home === turn.self.site
    if (count > 0 && isBefore) waiting.push({ ...needOf(contract), count, walltimeSeconds: each })
  }
  const left = leftByOthers(turn, queue)
  const free = { ...left, cores: guestCores ?? left.cores }
  for (const used of running) {
    free.cores -= used.cores
    free.memoryMib -= used.memoryMib
  }
  const coresTotal = guestCores ?? capacityIn(turn, queue)?.coresTotal ?? 0
  return secondsUntilStart(
    { free, running, waiting, coresTotal },
    { cores, memoryMib, walltimeSeconds },
  )
}

function hasOpenTasks({ open }: HostTranche): boolean {
  return open > 0
}

function openTranches({ view, self }: Turn): HostTranche[] {
  const open = view.those('hostTranches', hasOpenTasks)
  const guest = ({ home }: HostTranche): number => Number(home !== self.site)
  return open.sort(
    (a, b) => guest(a) - guest(b) || a.takenEpochMs - b.takenEpochMs || compareBytes(a.id, b.id),
  )
}

function runningOf({ view, now }: Turn, tranche: HostTranche, contract: HostContract): Running[] {
  const running: Running[] = []
  for (const task of rangesValues(tranche.tasks)) {
    const known = view.get('hostTasks', taskKey(tranche.id, task))
    if (known?.state !== 'running') continue
    const ranSeconds = Math.floor((now - known.seenEpochMs) / 1000)
    const secondsLeft = Math.max(1, contract.walltimeSeconds - ranSeconds)
    running.push({ ...needOf(contract), secondsLeft })
  }
  return running
}

/** Slots that are bid or reserved count as if their tasks had started now. */
function kept({ view, now }: Turn, counts: Counts): Running[] {
  const slots: Running[] = []
  const keep = (count: number, need: TaskNeed, secondsLeft: number): void => {
    if (count <= 0) return
    const [cores, memoryMib] = [count * need.cores, count * need.memoryMib]
    slots.push({ cores, memoryMib, secondsLeft })
  }
  for (const [, bid] of view.entries('openBids')) {
    if (bid.expiresEpochMs <= now || !counts(bid)) continue
    keep(bid.slots, needOf(bid), bid.walltimeSeconds)
  }
  for (const contract of view.those('hostContracts', takesRoom)) {
    const idle = contract.open && contract.reservedUntilEpochMs > now
    if (!idle || !counts(contract)) continue
    keep(contract.kept - contract.outstanding, needOf(contract), contract.walltimeSeconds)
  }
  return slots
}

function needOf({ cores, memoryMib }: TaskNeed): TaskNeed {
  return { cores, memoryMib }
}
