// Measures the idle cores of this machine, so that a run can start another file while the others
// wait for their daemons and schedulers. The result is zero on a machine that is otherwise busy.

import { cpus } from 'node:os'

const sampleMs = 500
/**
 * The sampling window in seconds. The load of a file that started within it is not fully visible
 * yet.
 */
const samplesKept = 6

interface Times {
  readonly idle: number
  readonly all: number
}

export interface IdleCores {
  /** Returns `undefined` until enough samples exist since the last call of `reset`. */
  now(): number | undefined
  reset(): void
  stop(): void
}

export function watchIdleCores(): IdleCores {
  let samples: Times[] = []
  const timer = setInterval(() => {
    samples = [...samples, timesOf()].slice(-samplesKept)
  }, sampleMs)
  timer.unref()
  return {
    now() {
      const [first, last] = [samples[0], samples.at(-1)]
      if (!first || !last || samples.length < samplesKept) return undefined
      return idleBetween(first, last) * cpus().length
    },
    reset: () => void (samples = []),
    stop: () => clearInterval(timer),
  }
}

/** Returns the idle fraction of the time between two samples, from 0 to 1. */
export function idleBetween(first: Times, last: Times): number {
  const all = last.all - first.all
  return all > 0 ? (last.idle - first.idle) / all : 0
}

function timesOf(): Times {
  const times = cpus().map((core) => core.times)
  const sum = (of: (one: (typeof times)[number]) => number): number =>
    times.reduce((total, one) => total + of(one), 0)
  return {
    idle: sum(({ idle }) => idle),
    all: sum(({ user, nice, sys, idle, irq }) => user + nice + sys + idle + irq),
  }
}
