// Defines what an owner may wish of a job's placement beside the job itself: until when, for how
// much, at how many sites. Wishes stand in a signed `alter` that only the home reads. So they never
// travel to a host, and hosts of every version take part.

import {
  amount,
  integer,
  list,
  oneOf,
  optional,
  record,
  text,
  type Shaped,
} from '../../base/shape.ts'
import { formatCredits } from '../../base/units.ts'

/** The most that a bid may ask, in microcredits, by what is paid for; absent: no ceiling. */
export const ceilingsShape = record({
  task: optional(amount()),
  core_hour: optional(amount()),
  gib_hour: optional(amount()),
  gpu_hour: optional(amount()),
})
export type Ceilings = Shaped<typeof ceilingsShape>

const priced = {
  task: 'a task',
  core_hour: 'a core-hour',
  gib_hour: 'a GiB-hour',
  gpu_hour: 'a GPU-hour',
} as const

/** `2.00 a core-hour, 15.00 a GPU-hour`, from microcredits. */
export function ceilingsText(ceilings: {
  readonly [name in keyof typeof priced]?: string | bigint
}): string {
  return Object.entries(ceilings)
    .map(
      ([name, most]) =>
        `${formatCredits(BigInt(most)).replace(' cr', '')} ${priced[name as keyof typeof priced]}`,
    )
    .join(', ')
}

/** Beyond that the sites of a job are not counted. */
export const sitesAtOnceMax = 3

const time = () => integer({ min: 0, max: Number.MAX_SAFE_INTEGER })

/**
 * Of what an owner can be told: the end, the first failed task, 90 % of the budget spent, the first
 * task that runs, an hour in which no task found a place.
 */
export const noticeKinds = ['end', 'fail', 'budget', 'start', 'stuck'] as const
/** A task has used this percentage of its walltime. In ascending order; not included in `all`. */
export const walltimeNoticeKinds: readonly WalltimeNoticeKind[] = [
  'walltime-50',
  'walltime-80',
  'walltime-90',
  'walltime-100',
]
export type WalltimeNoticeKind = `walltime-${number}`
export type NoticeKind = (typeof noticeKinds)[number] | WalltimeNoticeKind
export const everyNoticeKind: readonly NoticeKind[] = [...noticeKinds, ...walltimeNoticeKinds]

export function walltimePercentOf(kind: WalltimeNoticeKind): number {
  return Number(kind.slice('walltime-'.length))
}

const address = '[A-Za-z0-9_][A-Za-z0-9._%+-]{0,63}@[A-Za-z0-9][A-Za-z0-9.-]{0,188}'
/** It becomes an argument of the site's mail program. */
export const mailAddress = new RegExp(`^${address}$`)
/** One to ten addresses, separated by commas. */
export const mailAddresses = new RegExp(`^${address}(?:,${address}){0,9}$`)

export const constraintFields = {
  /** Every task has ended by then, milliseconds since 1970; 0: there is no deadline any more. */
  deadline_ms: optional(time()),
  /** Every task has started by then; 0: whenever. */
  start_by_ms: optional(time()),
  /** What becomes of tasks that cannot make it: they end, or run all the same. */
  late: optional(oneOf('end', 'finish')),
  /** Without any: no ceilings any more. */
  at_most: optional(ceilingsShape),
  /** The job is at no more sites at a time; 0: at any number. */
  sites_max: optional(integer({ min: 0, max: sitesAtOnceMax })),
  /**
   * One plan within the budget ends all tasks in so many seconds from the first round on, or none
   * runs; 0: no plan is needed.
   */
  whole: optional(integer({ min: 0, max: Number.MAX_SAFE_INTEGER })),
  /** Of what its owner is told; empty: of nothing any more. */
  notify: optional(list(oneOf(...everyNoticeKind), { max: everyNoticeKind.length })),
  /** Mail addresses, separated by commas. */
  notify_to: optional(text({ bytesMax: 2_550, pattern: mailAddresses })),
}

export const constraintsShape = record(constraintFields)
export type Constraints = Shaped<typeof constraintsShape>
export type NoticeConstraints = Pick<Constraints, 'notify' | 'notify_to'>
