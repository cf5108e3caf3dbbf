// Measures how long the scheduler takes for each call, and since when it does not answer.

import { clock } from '../system/clock.ts'
import { messageOf } from '../system/failure.ts'
import type { Measurements } from '../system/measurements.ts'
import type { Driver } from './driver.ts'

export interface Silence {
  readonly sinceEpochMs: number
  readonly words: string
}

export interface MeasuredDriver extends Driver {
  /** Since when it does not answer; undefined: its last answer came. */
  silence(): Silence | undefined
}

export function measuredDriver(
  driver: Driver,
  measures: Measurements['scheduler'],
): MeasuredDriver {
  const silences = new Map<'query' | 'capacity', Silence>()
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
  const look = async <T>(what: 'query' | 'capacity', work: () => Promise<T>): Promise<T> => {
    try {
      const seen = await timed('look', work)
      silences.delete(what)
      return seen
    } catch (error) {
      const sinceEpochMs = silences.get(what)?.sinceEpochMs ?? clock.now()
      silences.set(what, { sinceEpochMs, words: messageOf(error) })
      throw error
    }
  }
  const { enter, lookAt } = driver
  return {
    kind: driver.kind,
    get abilities() {
      return driver.abilities
    },
    get isolation() {
      return driver.isolation
    },
    start: () => driver.start(),
    stop: () => driver.stop(),
    capacity: (signal) => look('capacity', () => driver.capacity(signal)),
    submit: (submission, signal) => timed('submit', () => driver.submit(submission, signal)),
    find: (tag, signal) => driver.find(tag, signal),
    query: (signal) => look('query', () => driver.query(signal)),
    cancel: (tag, tasks, signal) => timed('cancel', () => driver.cancel(tag, tasks, signal)),
    control: (tag, tasks, verb, signal) => driver.control(tag, tasks, verb, signal),
    ...(enter && { enter: enter.bind(driver) }),
    ...(lookAt && { lookAt: lookAt.bind(driver) }),
    forget: (tag) => driver.forget(tag),
    onHint: (listener) => driver.onHint(listener),
    silence() {
      const [first, second] = [...silences.values()]
      return first && second && second.sinceEpochMs < first.sinceEpochMs ? second : first
    },
  }
}
