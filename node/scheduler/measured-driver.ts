// Wraps a driver to measure the latency of scheduler calls and to track scheduler outages.

import { clock } from '../system/clock.ts'
import { messageOf } from '../system/failure.ts'
import type { Measurements } from '../system/measurements.ts'
import type { Driver, SchedulerOutage } from './driver.ts'

export interface MeasuredDriver extends Driver {
  /** Returns the current outage, or undefined if the last calls succeeded. */
  outage(): SchedulerOutage | undefined
}

export function measuredDriver(
  driver: Driver,
  measures: Measurements['scheduler'],
): MeasuredDriver {
  const outages = new Map<'query' | 'capacity', SchedulerOutage>()
  const timed = async <T>(
    call: keyof Measurements['scheduler'],
    work: () => Promise<T>,
  ): Promise<T> => {
    const end = measures[call].begin()
    try {
      return await work()
    } finally {
      end()
    }
  }
  const monitored = async <T>(
    operation: 'query' | 'capacity',
    work: () => Promise<T>,
  ): Promise<T> => {
    try {
      const seen = await timed('look', work)
      outages.delete(operation)
      return seen
    } catch (error) {
      const sinceEpochMs = outages.get(operation)?.sinceEpochMs ?? clock.now()
      outages.set(operation, { sinceEpochMs, words: messageOf(error) })
      throw error
    }
  }
  const { calendar, checkPreemption, enter, findings, metrics, test, trackQueues } = driver
  return {
    kind: driver.kind,
    accountJobs: driver.accountJobs,
    get abilities() {
      return driver.abilities
    },
    get isolation() {
      return driver.isolation
    },
    start: () => driver.start(),
    stop: () => driver.stop(),
    capacity: (signal) => monitored('capacity', () => driver.capacity(signal)),
    submit: (submission, signal) => timed('submit', () => driver.submit(submission, signal)),
    find: (tag, signal) => driver.find(tag, signal),
    query: (signal) => monitored('query', () => driver.query(signal)),
    cancel: (tag, tasks, signal) => timed('cancel', () => driver.cancel(tag, tasks, signal)),
    control: (tag, tasks, action, signal) => driver.control(tag, tasks, action, signal),
    ...(calendar && { calendar: calendar.bind(driver) }),
    ...(checkPreemption && { checkPreemption: checkPreemption.bind(driver) }),
    ...(enter && { enter: enter.bind(driver) }),
    ...(findings && { findings: findings.bind(driver) }),
    mpiDefault: () => driver.mpiDefault?.(),
    showsToTasks: (path) => driver.showsToTasks?.(path) ?? false,
    ...(metrics && { metrics: metrics.bind(driver) }),
    ...(driver.openGate && { openGate: driver.openGate.bind(driver) }),
    ...(test && { test: test.bind(driver) }),
    ...(trackQueues && { trackQueues: trackQueues.bind(driver) }),
    forget: (tag) => driver.forget(tag),
    onHint: (listener) => driver.onHint(listener),
    outage() {
      const [first, second] = [...outages.values()]
      return first && second && second.sinceEpochMs < first.sinceEpochMs ? second : first
    },
  }
}
