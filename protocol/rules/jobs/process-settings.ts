// Defines what a task's process gets besides variables: the submitter's umask and soft resource
// limits [VAR-9], and a signal before its time limit [VAR-4].

import { integer, list, oneOf, optional, record, text, type Shaped } from '../../base/shape.ts'

/** The names of `sbatch --propagate`. */
export const limitNames = [
  'AS',
  'CORE',
  'CPU',
  'DATA',
  'FSIZE',
  'MEMLOCK',
  'NOFILE',
  'NPROC',
  'RSS',
  'STACK',
] as const

export type LimitName = (typeof limitNames)[number]

const limitShape = record({
  name: oneOf(...limitNames),
  /** `unlimited`, or a decimal number in the unit of setrlimit(2). */
  value: text({ bytesMax: 20, pattern: /^(unlimited|[0-9]+)$/ }),
  /** 1: the task's stderr gets no notice if the host cannot grant the limit. */
  quiet: integer({ min: 0, max: 1 }),
})
export type ResourceLimit = Shaped<typeof limitShape>

export const processShape = record({
  umask: optional(text({ bytesMax: 3, pattern: /^[0-7]{3}$/ })),
  /** 1: standard error is written to standard output, so that they interleave. */
  joins_streams: optional(integer({ min: 1, max: 1 })),
  limits: optional(list(limitShape, { max: limitNames.length })),
})

export const signalShape = record({
  /** A name without `SIG`, or a number. */
  name: text({ bytesMax: 4, pattern: /^[A-Z0-9]+$/ }),
  /** Before the time limit. */
  seconds: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
  /** 1: the script gets it. 0: its steps do. */
  to_script: integer({ min: 0, max: 1 }),
})
export type WarningSignal = Shaped<typeof signalShape>

/** Formats a signal in the syntax of sbatch's --signal. */
export function signalText({ name, seconds, to_script: toScript }: WarningSignal): string {
  return `${toScript ? 'B:' : ''}${name}@${seconds}`
}
