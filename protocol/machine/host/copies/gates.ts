// Keeps the task of a copy at its gate until its home gives it the right to run.

import { rangesSize } from '../../../base/ranges.ts'
import type { HostTranche } from '../../model/host-records.ts'
import { taskKey } from '../../model/tables.ts'
import { change, type Turn } from '../../model/turn.ts'
import { rentedTime } from '../rentals/bookings.ts'

/** [COPY-1] The home may have acted on an earlier offer. The prefix means a temporary refusal [RUN-9]. */
export function whyNoGate(turn: Turn, tranche: HostTranche): string | undefined {
  if (!tranche.gate) return undefined
  const { site } = turn.self
  const gates = turn.view.get('capacity', 'own')?.gates
  const isAccepted = gates === 'all' || (gates === 'own' && tranche.home === site)
  const isValid = rangesSize(tranche.tasks) === 1 && !rentedTime(turn, tranche)
  return isAccepted && isValid ? undefined : `full: ${site} does not accept this copy`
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
