// Keeps the task of a copy at its gate until its home gives it the right to run.

import { rangesSize } from '../../../base/ranges.ts'
import { ownInputBytes } from '../../../rules/jobs/platform/home-software.ts'
import type { HostTranche } from '../../model/host-records.ts'
import { taskKey } from '../../model/tables.ts'
import { change, isUp, setTimer, type Turn } from '../../model/turn.ts'
import { rentedTime } from '../rentals/bookings.ts'

/** [COPY-1] The home may have acted on an earlier offer. Both reasons are temporary. */
export function whyNoGate(turn: Turn, tranche: HostTranche): string | undefined {
  if (!tranche.gate) return undefined
  const { site } = turn.self
  const gates = turn.view.get('capacity', 'own')?.gates
  const isAccepted = gates === 'all' || (gates === 'own' && tranche.home === site)
  const isValid = rangesSize(tranche.tasks) === 1 && !rentedTime(turn, tranche)
  if (!isAccepted || !isValid) return `${site} does not accept this sibling`
  return fitsInSpool(turn, tranche)
    ? undefined
    : `the user's other waiting siblings fill their share of the spool of ${site}`
}

/** [RACE-6] The inputs of a user's waiting copies take at most half of what others leave. */
function fitsInSpool({ view }: Turn, { home, contract }: HostTranche): boolean {
  const own = view.get('hostJobs', contract)?.document
  if (!own) return true
  const { spoolBytesFree: free = 0, cacheBytesFree = 0 } = view.get('capacity', 'own') ?? {}
  const ownBytes = ownInputBytes(own, own.inputs_bytes)
  // [SPACE-4] Trees of almost one size share their large files, unless the cache shows otherwise.
  const cached = cacheBytesFree - free
  const margin = 2 * cached >= ownBytes && cached <= free ? Math.floor(ownBytes / 64) : 0
  const trees = new Map<string, number>()
  for (const [, other] of view.having('hostTranches', homeOfCopy, home)) {
    const job = view.get('hostJobs', other.contract)?.document
    if (job?.key === own.key && job.inputs !== own.inputs)
      trees.set(job.inputs, ownInputBytes(job, job.inputs_bytes))
  }
  const taken = [...trees.values()]
    .filter((bytes) => Math.abs(bytes - ownBytes) >= margin)
    .reduce((sum, bytes) => sum + bytes, 0)
  return taken === 0 || 2 * (taken + ownBytes) <= free + taken
}

export function isAtGate({ view }: Turn, { id, gate, tasks, directive }: HostTranche): boolean {
  const task = gate && directive === 'go' && view.get('hostTasks', taskKey(id, tasks[0]![0]))
  return !!task && task.state === 'queued' && task.at_gate === 1
}

/** [COPY-3] A task at its gate is reported every 2 s, so the acknowledgments repeat a lost effect. */
export function openGate(turn: Turn, tranche: HostTranche): void {
  const { id, gate, phase } = tranche
  if (gate === 'closed') change(turn, 'hostTranches', id, { gate: 'open' })
  if (isAtGate(turn, tranche) || (gate === 'closed' && phase === 'running')) {
    turn.effects.push({ kind: 'openGate', tranche: id })
  }
}

/** Groups the copies that have no right to run. */
export function homeOfCopy({ home, gate, open }: HostTranche): string | undefined {
  return gate === 'closed' && open > 0 ? home : undefined
}

/** [COPY-2] The other copies of an unreachable home would each idle their cores too. */
export function onGateExpired(turn: Turn, { home }: HostTranche): void {
  if (isUp(turn, home)) return
  for (const [, { id, phase }] of turn.view.having('hostTranches', homeOfCopy, home)) {
    if (phase !== 'running') continue
    change(turn, 'hostTranches', id, { notice: `${home} was unreachable when a sibling had cores` })
    setTimer(turn, `stop/${id}`, turn.now)
  }
}
