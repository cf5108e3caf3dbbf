// Reads and updates the races of a job, and the amounts that are reserved for them.

import type { JobId, TrancheId } from '../../../base/ids.ts'
import { clampMicrocredits } from '../../../base/units.ts'
import type { TaskReport } from '../../../rules/jobs/run.ts'
import { noteHeld } from '../../ledger/spending.ts'
import type { HomeTranche, Job } from '../../model/home-records.ts'
import type { Copy, Placement, Race } from '../../model/race-records.ts'
import { change, count, type Turn } from '../../model/turn.ts'
import { changeJob } from '../records.ts'

export function raceOf({ races }: Job, task: number): Race | undefined {
  return races?.find((race) => race.task === task)
}

/** [RACE-4] A host returns an original that it cannot hold. */
export function isReturnedForCopy(job: Job, { task, how, started_ms }: TaskReport): boolean {
  return how === 'requeued' && started_ms === 0 && raceOf(job, task)?.stage.kind === 'holding'
}

/** Stores the race of a task, or removes it. */
export function setRace(turn: Turn, id: JobId, task: number, race: Race | undefined): void {
  const { races = [] } = turn.view.get('jobs', id)!
  const others = races.filter((one) => one.task !== task)
  const all = race ? [...others, race].sort((a, b) => a.task - b.task) : others
  changeJob(turn, id, { races: all })
  const { races: _, ...job } = turn.view.get('jobs', id)!
  if (all.length === 0) turn.view.put('jobs', id, job)
}

/** Returns whether the host has the tranche, or is about to, and its directive is not `stop`. */
export function isActive(tranche: HomeTranche | undefined): boolean {
  const kind = tranche?.state.kind
  return (kind === 'awarded' || kind === 'live') && !tranche!.stop
}

/** Sets the amount that the placement's tranche reserves for the task. */
export function reserve<T extends Placement>(turn: Turn, placement: T, amount: bigint): T {
  const reserved = clampMicrocredits(amount > 0n ? amount : 0n)
  const added = reserved - placement.reserved
  const tranche = turn.view.get('homeTranches', placement.tranche)
  if (added !== 0n && tranche && tranche.state.kind !== 'settled') {
    change(turn, 'homeTranches', tranche.id, { cap: clampMicrocredits(tranche.cap + added) })
    noteHeld(turn, tranche, added)
    const job = turn.view.get('jobs', tranche.job)!
    changeJob(turn, job.id, { reserved: clampMicrocredits(job.reserved + added) })
  }
  return { ...placement, reserved }
}

/** Returns what the copies reserve in addition to the original. */
export function reservedByCopies({ view }: Turn, race: Race | undefined): bigint {
  return (race?.copies ?? [])
    .filter(({ tranche }) => view.get('homeTranches', tranche)?.state.kind !== 'settled')
    .reduce((sum, { reserved }) => sum + reserved, 0n)
}

/** [RACE-5] Lets the most expensive copy reserve what it may cost beyond the original. */
export function reserveOnce(turn: Turn, race: Race): Race {
  const [highest] = race.copies.toSorted((a, b) => Number(b.taskCap - a.taskCap))
  // Amounts are released first, so that the sum never exceeds an allowance.
  const copies = race.copies
    .map((copy) => (copy === highest ? copy : reserve(turn, copy, 0n)))
    .map((copy) =>
      copy === highest ? reserve(turn, copy, copy.taskCap - race.original.taskCap) : copy,
    )
  return { ...race, copies }
}

export function stopTranche(turn: Turn, id: TrancheId): void {
  if (!isActive(turn.view.get('homeTranches', id))) return
  change(turn, 'homeTranches', id, { stop: true, movedEpochMs: turn.now })
  turn.toAck.add(id)
}

/** Cancels these copies, none of which has the right to run. */
export function withoutCopies(turn: Turn, race: Race, copies: readonly Copy[]): Race {
  if (copies.length === 0) return race
  for (const copy of copies) {
    reserve(turn, copy, 0n)
    stopTranche(turn, copy.tranche)
    count(turn, 'copies_cancelled')
  }
  return { ...race, copies: race.copies.filter((copy) => !copies.includes(copy)) }
}

/** Records the latest report of a placement that has no right to run. */
export function noteCededReport(turn: Turn, tranche: HomeTranche, report: TaskReport): void {
  const race = raceOf(turn.view.get('jobs', tranche.job)!, report.task)
  if (!race) return
  if (tranche.id === race.original.tranche) {
    if (report.state === 'queued') return
    return setRace(turn, tranche.job, race.task, { ...race, hasOriginalStarted: true })
  }
  if (!tranche.copy) return
  // [COPY-4] A host that ignores the gate must not win the task by it.
  if (report.state !== 'queued') return stopTranche(turn, tranche.id)
  const copies = race.copies.map((copy): Copy => {
    if (copy.tranche !== tranche.id) return copy
    const { host, taskCap, reserved } = copy
    return {
      tranche: tranche.id,
      host,
      taskCap,
      reserved,
      ...(report.at_gate === 1 && { isAtGate: true, reportedEpochMs: turn.now }),
      ...(report.expected_ms !== undefined && { expectedEpochMs: report.expected_ms }),
      ...(report.detail !== '' && { detail: report.detail }),
    }
  })
  setRace(turn, tranche.job, race.task, { ...race, copies })
}
