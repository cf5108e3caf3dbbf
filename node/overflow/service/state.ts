// The state that the loops of the overflow service share, and the part that survives a restart.

import { existsSync, readFileSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import {
  integer,
  list,
  oneOf,
  openRecord,
  optional,
  shaped,
  text,
  type Shaped,
} from '../../../protocol/base/shape.ts'
import { stayCauseShape } from '../../../protocol/handling/stay-causes.ts'
import { clock } from '../../system/clock.ts'
import { parseJson } from '../../system/decoding.ts'
import { replaceFile } from '../../system/files.ts'
import type { OverflowSettings } from '../settings.ts'
import type { Fields } from '../setup/slurm-conf.ts'
import type { Bar, PartitionLimits } from './candidates.ts'
import type { Market } from './market.ts'
import type { Ties } from './place.ts'
import type { QueuedJob } from './slurm.ts'

const number = integer({ min: -Number.MAX_SAFE_INTEGER, max: Number.MAX_SAFE_INTEGER })
const place = openRecord({ submitted: number, accrued: number, priority: number })
const job = { id: number, restarts: number, place }

export const whyBytesMax = 500
/** node/migrations/overflow-state.ts converts the records to this format. */
const recordsFormat = 1

/** A job that has been moved to the proxy partition. */
const proxyShape = openRecord({
  ...job,
  uid: number,
  cores: number,
  limitMinutes: number,
  arrayId: number,
  /** The time of the move, until the proxy has started. */
  moved: optional(number),
  returning: optional(openRecord({ why: text({ bytesMax: whyBytesMax }), mayRetry: number })),
  /** When it got its partitions back, and when it ended. */
  returned: optional(number),
  ended: optional(number),
  /** It has its partitions back, but the steps after that are still due. */
  isUnfinished: optional(number),
  /** Its partitions before the move. */
  homes: optional(list(text({ bytesMax: 1_024 }), { max: 10_000 })),
  /** [ADMIT-17] What it requested before the move. Absent if Slurm has started it without one. */
  sharing: optional(oneOf('exclusive', 'default', 'oversubscribed')),
  nodes: optional(number),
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
/** A job that is not listed for a time, after `count` moves that came to nothing, with `returns` requeues. */
const pauseShape = openRecord({
  id: number,
  until: number,
  count: number,
  returns: number,
})
/** [STAY-3] Why a job or array stays, under this revision of the daemon's settings. */
const causeShape = openRecord({ id: number, cause: stayCauseShape, revision: number })

/** Each record belongs to a job, so Slurm's MaxJobCount is the effective limit. */
const bounds = { max: 10_000_000 }
const storedShape = openRecord({
  proxies: list(proxyShape, bounds),
  returns: list(returnShape, bounds),
  pauses: list(pauseShape, bounds),
  causes: list(causeShape, bounds),
  limits: list(limitShape, bounds),
  unshared: list(openRecord({ id: number }), bounds),
  barred: list(openRecord({ arrayId: number, until: number, seconds: number }), bounds),
})

export type ProxyRecord = Shaped<typeof proxyShape>

export interface Records {
  readonly proxies: Map<number, ProxyRecord>
  readonly returns: Map<number, Shaped<typeof returnShape>>
  readonly pauses: Map<number, Shaped<typeof pauseShape>>
  readonly causes: Map<number, Shaped<typeof causeShape>>
  readonly limits: Map<number, Shaped<typeof limitShape>>
  /** [ADMIT-17] The jobs that only appear exclusive, because the service has ended their sharing. */
  readonly unshared: Map<number, { readonly id: number }>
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
  /** Returns false while the site's self-test keeps the job at home. */
  mayLeave(job: QueuedJob): boolean
}

export interface Service extends ServiceParts {
  readonly records: Records
  /** Runs `action`, and reports its failure in the log and the status. Returns whether it succeeded. */
  attempt(what: string, action: () => Promise<void>): Promise<boolean>
  /** Runs changes of jobs that must not overlap with others. */
  exclusively<Result>(action: () => Promise<Result>): Promise<Result>
  /** When the service has last changed a job, for recent changes. */
  readonly touched: Map<number, number>
  /** The last list of the unfinished jobs. `at` is 0 before the first. */
  queue: {
    readonly at: number
    readonly atMs: number
    readonly jobs: readonly QueuedJob[]
    /** The finished jobs that Slurm still has. */
    readonly ended?: readonly QueuedJob[]
    readonly ties: Ties
    /** A job for overflow has just been submitted, or has ended. */
    readonly hasNews: boolean
  }
  cluster: Cluster
  /** [ADMIT-1] The jobs that may leave, by ID. They are complete once `isListing` is set. */
  listed: Map<number, QueuedJob>
  isListing: boolean
  /** Neither the administrator nor a conflict in slurm.conf keeps all jobs at home. */
  isOpen: boolean
  /** [ADMIT-11] By user: why the agent does not work. */
  readonly agentFaults: Map<number, string>
  hasDaemon: boolean
  /** When a comment last showed a transfer. */
  progressMs?: number
  /** [STAY-5] Changes with the daemon's settings. */
  revision?: number
}

export interface Cluster extends PartitionLimits {
  /** The output of `scontrol show config`. */
  readonly config: string
  /** Those of overflow. */
  readonly partitions: readonly Fields[]
  /** The administrator has closed none of them. */
  readonly isOpen: boolean
  /** Exclusive proxies share nodes: these are oversubscribed, and have no GPUs, which cannot be. */
  readonly isShared: boolean
}

/** Slurm's times follow the system clock. */
export function nowSeconds(): number {
  return Math.floor(clock.systemNow() / 1_000)
}

export function recordsFile({ state }: Pick<ServiceParts['paths'], 'state'>): string {
  return join(state, 'service', 'jobs.json')
}

export function openRecords({ paths, log }: Pick<ServiceParts, 'paths' | 'log'>): Records {
  const file = recordsFile(paths)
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
    pauses: new Map(stored?.pauses.map((one) => [one.id, one])),
    causes: new Map(stored?.causes.map((one) => [one.id, one])),
    limits: new Map(stored?.limits.map((one) => [one.id, one])),
    unshared: new Map(stored?.unshared.map((one) => [one.id, one])),
    barred: new Map(stored?.barred.map((one) => [one.arrayId, one])),
  }
  return {
    ...tables,
    save() {
      const lists = Object.entries(tables).map(([name, table]) => [name, [...table.values()]])
      const current = JSON.stringify({ format: recordsFormat, ...Object.fromEntries(lists) })
      if (current !== saved) replaceFile(file, current, 0o600)
      saved = current
    },
  }
}
