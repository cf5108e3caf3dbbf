// Models a process whose operations run only when the test selects them, in any order and after any
// delay. There is no clock, so a frozen process is one that is not selected.

import type { Timer } from '../../../../../node/system/clock.ts'
import type { Random } from '../../../../sim/random.ts'

export interface Process {
  readonly name: string
  readonly isAlive: () => boolean
  /** Takes two steps, the effect and the result. Never settles if the process dies first. */
  perform<T>(effect: () => T): Promise<T>
  after(fn: () => void): Timer
  every(fn: () => void): Timer
  /** Runs one pending step, and then all code that was waiting for it. */
  step(random: Random): Promise<void>
  kill(): void
}

/** Unwinds the stack of a process that has exited. */
export class Exited extends Error {}

export function createProcess(name: string): Process {
  const pending = new Set<() => void>()
  const periodic = new Set<() => void>()
  let isAlive = true
  const after = (fn: () => void): Timer => {
    const timer = schedule(pending, () => {
      timer.stop()
      fn()
    })
    return timer
  }
  return {
    name,
    isAlive: () => isAlive,
    every: (fn) => schedule(periodic, fn),
    after,
    perform: (effect) =>
      new Promise((resolve, reject) => {
        after(() => {
          try {
            const result = effect()
            after(() => resolve(result))
          } catch (error) {
            after(() => reject(error as Error))
          }
        })
      }),
    async step(random) {
      // A periodic rename ends a replaced leader, so frequent ones would hide what it can still do.
      const steps = periodic.size > 0 && random.bernoulli(40) ? periodic : pending
      if (!isAlive || steps.size === 0) return
      try {
        random.pick([...steps])()
      } catch (error) {
        if (!(error instanceof Exited)) throw error
      }
      await new Promise((resolve) => setImmediate(resolve))
    },
    kill() {
      isAlive = false
    },
  }
}

function schedule(steps: Set<() => void>, fn: () => void): Timer {
  steps.add(fn)
  return { stop: () => void steps.delete(fn) }
}
