// Scenarios in which tasks are stuck in the queue of one host while another host is idle. The home
// has no cores, and each host has `size`.

import type { TraceJob } from '../swf/workload.ts'
import { goal, type Measure } from './measure.ts'
import { hourMs, minuteMs, openNewSites, type RunOptions } from './new-sites.ts'

const patienceMs = 3 * hourMs
const weekMs = 7 * 24 * hourMs
const task = { site: 0, submitMs: 0, cores: 1, runMs: 10 * minuteMs, walltimeSeconds: 1_200 }

/** A local job of a week overtakes the tasks of an array that are queued at its site. */
export function tailBehindLongJob(options: RunOptions): Measure[] {
  const { size } = options
  const host = { processors: size }
  const sites = openNewSites([{ processors: 0 }, host, host], options)
  const array: TraceJob = { ...task, tasks: 4 * size }
  sites.submit(array)
  sites.submit({
    site: 1,
    user: 'local',
    place: 'home',
    submitMs: 5 * minuteMs,
    cores: size,
    runMs: weekMs,
    walltimeSeconds: weekMs / 1_000,
  })
  let idleMs = 0
  const hasStarted = sites.run(() => {
    if (sites.started.filter(({ job }) => job === array).length >= 4 * size) return true
    const { coresFree } = sites.machines[2]!.scheduler.capacity(sites.time.now())
    if (coresFree > 0 && sites.nowMs() > 5 * minuteMs) idleMs += 1_000
    return idleMs >= patienceMs
  }, 2 * patienceMs)
  const isLowerBound = !hasStarted || idleMs >= patienceMs
  const name = 'wait beside an idle site'
  return [{ name, unit: 'min', value: idleMs / minuteMs, isLowerBound, peer: goal(1) }]
}

/** The host that wins a job has free cores, but a maintenance reservation keeps it pending. */
export function taskBehindReservation(options: RunOptions): Measure[] {
  let reserved: number | undefined
  const hosts = [1, 2].map((site) => ({
    processors: options.size,
    isReserved: () => (reserved ??= site) === site,
  }))
  const sites = openNewSites([{ processors: 0 }, ...hosts], options)
  sites.submit({ ...task, runMs: hourMs, walltimeSeconds: 7_200 })
  const hasStarted = sites.run(() => sites.started.length > 0, patienceMs)
  const value = (sites.started[0]?.startMs ?? sites.nowMs()) / minuteMs
  const name = 'wait beside an idle site'
  return [{ name, unit: 'min', value, isLowerBound: !hasStarted, peer: goal(5) }]
}
