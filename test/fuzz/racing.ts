// Turns a walk of traffic.ts into races. All sites are full, originals never start, and copies get
// their cores at once.

import { rangesValues } from '../../protocol/base/ranges.ts'
import type { ObservedTask } from '../../protocol/machine/model/events.ts'
import type { HostTranche } from '../../protocol/machine/model/host-records.ts'
import { capacity, hostTranches, startMs, view, type Site } from '../protocol/machine/pair.ts'
import { jobWith } from '../sim/actors/users.ts'
import type { TestEvent } from './traffic.ts'

/** Returns the events that replace one of the walk. */
export function racingEvents(site: Site, testEvent: TestEvent): TestEvent[] {
  if (testEvent.kind === 'tasksObserved' || testEvent.kind === 'capacityObserved') return []
  if (testEvent.kind === 'jobSubmitted') {
    const { nonce, place } = testEvent.job.document
    const job = jobWith({ nonce, place, policy: 'balanced', inputs: '', inputs_bytes: 0 })
    return [{ ...testEvent, job }]
  }
  if (testEvent.kind !== 'woken') return [testEvent]
  if (!view(site).get('capacity', 'own')?.gates) {
    return [{ kind: 'capacityObserved', capacity: capacity({ coresFree: 0, gates: 'all' }) }]
  }
  const submitted = hostTranches(site).filter(({ phase }) => phase === 'running')
  return [testEvent, ...submitted.flatMap((tranche) => schedulerEvents(site, tranche))]
}

function schedulerEvents(site: Site, { id, gate, directive, tasks }: HostTranche): TestEvent[] {
  const observed = (status: ObservedTask['status']): TestEvent => ({
    kind: 'tasksObserved',
    tasks: [...rangesValues(tasks)].map((task) => ({ tranche: id, task, status })),
  })
  const times = { startedEpochMs: startMs, endedEpochMs: startMs }
  if (directive !== 'go')
    return [observed({ kind: 'ended', how: 'cancelled', exitCode: -1, ...times })]
  if (gate === 'open') return [observed({ kind: 'running', startedEpochMs: startMs })]
  if (gate === 'closed') return [observed({ kind: 'queued', isAtGate: true })]
  const command = view(site).get('hostOrders', id)?.open[0]
  if (!command) return []
  return [
    { kind: 'commandDone', tranche: id, n: command.n, words: '' },
    observed({ kind: 'queued', ...(command.verb === 'hold' && { held: true }) }),
  ]
}
