// The state that the loops of the overflow service share, and the part that survives a restart.

import { existsSync, readFileSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import {
  integer,
  list,
  openRecord,
  optional,
  shaped,
  text,
  type Shaped,
} from '../../../protocol/base/shape.ts'
import { clock } from '../../system/clock.ts'
import { parseJson } from '../../system/decoding.ts'
import { replaceFile } from '../../system/files.ts'
import type { OverflowSettings } from '../settings.ts'
import type { Bar } from './candidates.ts'
import type { Demand } from './gate.ts'
import type { FreeCores, Market } from './market.ts'
import type { Ties } from './place.ts'
import type { QueuedJob } from './slurm.ts'

const number = integer({ min: -Number.MAX_SAFE_INTEGER, max: Number.MAX_SAFE_INTEGER })
const place = openRecord({ submitted: number, accrued: number, priority: number })
const job = { id: number, restarts: number, place }

/** A job that has started as a proxy, and has neither ended nor returned. */
const proxyShape = openRecord({
  ...job,
  uid: number,
  cores: number,
  limitMinutes: number,
  /** The partitions that the service has removed, so that the job reattaches. */
  homes: optional(list(text({ bytesMax: 1_024 }), { max: 10_000 })),
})
/** A job whose limit the service has changed from `minutes`. Slurm last confirmed the job `at`. */
const limitShape = openRecord({
  id: number,
  minutes: number,
  at: number,
  checked: optional(text({ bytesMax: 2 ** 20 })),
})
/** A pending job whose `nice` value is lowered by `bonus`, which includes `tie`. */
const returnShape = openRecord({ ...job, since: number, nice: number, bonus: number, tie: number })
/** A pending job or task to which the service has added the proxy partition. */
const moveShape = openRecord({
  arrayId: number,
  tasks: text({ bytesMax: 10, pattern: /^\d*$/ }),
  uid: number,
  cores: number,
  restarts: number,
  place,
  since: number,
})

/** Each record belongs to an unfinished job, so Slurm's MaxJobCount is the effective limit. */
const bounds = { max: 10_000_000 }
const storedShape = openRecord({
  proxies: list(proxyShape, bounds),
  returns: list(returnShape, bounds),
  moves: list(moveShape, bounds),
  limits: optional(list(limitShape, bounds)),
  barred: list(openRecord({ arrayId: number, until: number, seconds: number }), bounds),
})

export type Move = Shaped<typeof moveShape>

export interface Records {
  readonly proxies: Map<number, Shaped<typeof proxyShape>>
  readonly returns: Map<number, Shaped<typeof returnShape>>
  readonly moves: Set<Move>
  readonly limits: Map<number, Shaped<typeof limitShape>>
  /** The jobs and arrays that have returned. */
  readonly barred: Map<number, Bar>
  save(): void
}

export interface ServiceParts {
  readonly settings: OverflowSettings
  readonly paths: { readonly state: string; readonly run: string; readonly spool: string }
  readonly market: Market
  readonly signal: AbortSignal
  log(line: string): void
}

export interface Service extends ServiceParts {
  readonly records: Records
  /** Runs `action`, and reports its failure in the log and the status. Returns whether it succeeded. */
  attempt(what: string, action: () => Promise<void>): Promise<boolean>
  /** The last list of all jobs. `at` is 0 before the first. */
  queue: {
    readonly at: number
    readonly jobs: readonly QueuedJob[]
    readonly ties: Ties
    readonly waiting: Demand['waiting']
  }
  running: { readonly proxies: number; readonly cores: number; readonly settledCores: number }
  sites: FreeCores
  openCores: number
}

/** Slurm's times follow the system clock. */
export function nowSeconds(): number {
  return Math.floor(clock.systemNow() / 1_000)
}

export function openRecords({ paths, log }: Pick<ServiceParts, 'paths' | 'log'>): Records {
  const file = join(paths.state, 'service', 'jobs.json')
  let saved = existsSync(file) ? readFileSync(file, 'utf8') : undefined
  const outcome = shaped(storedShape, parseJson(saved ?? ''))
  if (!outcome.ok && saved !== undefined) {
    renameSync(file, `${file}.damaged`)
    log(
      `${file} is damaged (${outcome.refusal.detail}); jobs that have returned may lose their places`,
    )
  }
  const stored = outcome.ok ? outcome.value : undefined
  const tables = {
    proxies: new Map(stored?.proxies.map((one) => [one.id, one])),
    returns: new Map(stored?.returns.map((one) => [one.id, one])),
    moves: new Set(stored?.moves),
    limits: new Map(stored?.limits?.map((one) => [one.id, one])),
    barred: new Map(stored?.barred.map((one) => [one.arrayId, one])),
  }
  return {
    ...tables,
    save() {
      const lists = Object.entries(tables).map(([name, table]) => [name, [...table.values()]])
      const current = JSON.stringify(Object.fromEntries(lists))
      if (current !== saved) replaceFile(file, current, 0o600)
      saved = current
    },
  }
}
