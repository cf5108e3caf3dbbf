// How many cores of this machine have nothing to do, so that a run can begin one more file while
// the others wait for their nodes and schedulers. On a machine that others keep busy it is none.

import { cpus } from 'node:os'

const sampleMs = 500
/** Seconds that are looked at; a file that was begun within them is not seen whole yet. */
const samplesKept = 6

interface Times {
  readonly idle: number
  readonly all: number
}

export interface IdleCores {
  /** `undefined` until enough was seen since the last call of `reset`. */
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

/** The share of the time between two samples in which cores were idle: 0 to 1. */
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
