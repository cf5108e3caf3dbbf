// Polls the scheduler as the daemon does. Only changes become events, and an unresponsive scheduler
// changes no task.

import type { CapacityRecord } from '../../../protocol/machine/model/capacity-records.ts'
import type { ObservedTask } from '../../../protocol/machine/model/events.ts'
import { platformAt } from '../actors/platforms.ts'
import { dataCapacity } from '../actors/sources.ts'
import { timeAt, type Machine, type Process } from './machine.ts'

const busyMs = 1_000
const idleMs = 6_000

/** Starts polling, and returns a function that requests an early poll. */
export function startWatch(machine: Machine, process: Process): () => void {
  const { world, scheduler } = machine
  const platform = world.profile.platforms && platformAt(world.profile, machine.identity.site)
  const seen = new Map<string, string>()
  let last: CapacityRecord | undefined
  let lastChange: number | undefined
  let callOff: () => void = () => undefined

  const pushChanged = (): void => {
    const changed: ObservedTask[] = []
    for (const one of scheduler.observe()) {
      const key = `${one.tranche}/${one.task}`
      const { status } = one
      const state =
        status.kind === 'queued' ? `queued ${status.held} ${status.isAtGate}` : status.kind
      if (seen.get(key) === state) continue
      seen.set(key, state)
      changed.push(one)
    }
    if (changed.length > 0) process.loop.push({ kind: 'tasksObserved', tasks: changed })
  }

  const pushCapacity = (capacity: CapacityRecord): void => {
    const same =
      last &&
      JSON.stringify({ ...last, observedEpochMs: 0 }) ===
        JSON.stringify({ ...capacity, observedEpochMs: 0 })
    last = capacity
    if (!same && process.alive) process.loop.push({ kind: 'capacityObserved', capacity })
  }

  const look = (): void => {
    callOff()
    if (!process.alive) return
    const nothingNew = lastChange !== undefined && lastChange === scheduler.changes
    if (scheduler.reachable && !(nothingNew && last?.reachable === true)) {
      lastChange = scheduler.changes
      pushChanged()
      const capacity = scheduler.capacity(timeAt(machine))
      pushCapacity({
        ...capacity,
        ...(world.profile.sources && { data: dataCapacity }),
        ...(machine.profile.isEmbedded === false && { hasCalendar: true, testsRequests: true }),
        ...(machine.profile.gates && { gates: machine.profile.gates }),
        ...(platform && { platform }),
      })
    } else if (!scheduler.reachable && last?.reachable) pushCapacity({ ...last, reachable: false })
    if (!process.alive) return
    callOff = world.time.after(scheduler.idle() ? idleMs : busyMs, look)
  }

  callOff = world.time.after(machine.random.int(200), look)
  return () => {
    callOff()
    callOff = world.time.after(50, look)
  }
}
