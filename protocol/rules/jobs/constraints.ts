// Defines a job's placement constraints: deadline, maximum prices and number of sites. They are
// stored in a signed `alter` statement that only the home reads. They are never sent to a host, so
// they work with hosts of every version.

import {
  amount,
  integer,
  list,
  oneOf,
  optional,
  record,
  siteName,
  text,
  type Shaped,
} from '../../base/shape.ts'
import { formatCredits } from '../../base/units.ts'
import { checkpointPatternsShape } from './checkpoint.ts'
import { asOwnerShape } from './users/as-owner.ts'

/** Maximum bid prices in microcredits, by resource. An absent field means no limit. */
export const ceilingsShape = record({
  task: optional(amount()),
  core_hour: optional(amount()),
  gib_hour: optional(amount()),
  gpu_hour: optional(amount()),
})
export type Ceilings = Shaped<typeof ceilingsShape>

const priced = {
  task: 'per task',
  core_hour: 'per core-hour',
  gib_hour: 'per GiB-hour',
  gpu_hour: 'per GPU-hour',
} as const

/** Formats price limits, given in microcredits, as `2.00 per core-hour, 15.00 per GPU-hour`. */
export function ceilingsText(ceilings: {
  readonly [name in keyof typeof priced]?: string | bigint
}): string {
  return Object.entries(ceilings)
    .map(
      ([name, max]) =>
        `${formatCredits(BigInt(max)).replace(' cr', '')} ${priced[name as keyof typeof priced]}`,
    )
    .join(', ')
}

/** Largest supported value of `sites_max`. */
export const concurrentSitesMax = 3

const time = () => integer({ min: 0, max: Number.MAX_SAFE_INTEGER })

/**
 * Events that an owner can be notified of: the job ends, the first task fails, 90% of the budget is
 * spent, the first task starts, or no task could be placed for an hour.
 */
export const noticeKinds = ['end', 'fail', 'budget', 'start', 'stuck'] as const
/** A task has used this percentage of its walltime. In ascending order; not included in `all`. */
export const walltimeNoticeKinds: readonly WalltimeNoticeKind[] = [
  'walltime-50',
  'walltime-80',
  'walltime-90',
  'walltime-100',
]
type WalltimeNoticeKind = `walltime-${number}`
/** `ending`: a rental ends in 10 minutes. Not included in `all`. */
export type NoticeKind = (typeof noticeKinds)[number] | WalltimeNoticeKind | 'ending'
export const everyNoticeKind: readonly NoticeKind[] = [
  ...noticeKinds,
  ...walltimeNoticeKinds,
  'ending',
]

export function walltimePercentOf(kind: WalltimeNoticeKind): number {
  return Number(kind.slice('walltime-'.length))
}

const address = '[A-Za-z0-9_][A-Za-z0-9._%+-]{0,63}@[A-Za-z0-9][A-Za-z0-9.-]{0,188}'
/** Restrictive, because the address is passed as an argument to the site's mail program. */
export const mailAddress = new RegExp(`^${address}$`)
/** One to ten addresses, separated by commas. */
export const mailAddresses = new RegExp(`^${address}(?:,${address}){0,9}$`)

export const rentalMachinesMax = 64
export const rentalSitesMax = 8

export const rentalMachinesShape = list(
  record({ site: siteName(), count: integer({ min: 1, max: rentalMachinesMax }) }),
  {
    max: rentalSitesMax,
  },
)

/** [RENT-6] A promised start for all tasks of a job. A machine is one task. */
export const rentalShape = record({
  start_ms: integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
  /**
   * The number of machines at each site, in the order of the task numbers. In a quote, an empty
   * list requests all plans.
   */
  machines: rentalMachinesShape,
})
export type Rental = Shaped<typeof rentalShape>

export const constraintFields = {
  /** Time by which all tasks must finish, in milliseconds since 1970; 0 removes the deadline. */
  deadline_ms: optional(time()),
  /** Time by which all tasks must start; 0 removes the limit. */
  start_by_ms: optional(time()),
  /** Whether tasks that would be late are canceled (`end`) or run anyway (`finish`). */
  late: optional(oneOf('end', 'finish')),
  /** Maximum prices. An empty record removes the limits. */
  at_most: optional(ceilingsShape),
  /** Maximum number of sites that run the job concurrently; 0 means unlimited. */
  sites_max: optional(integer({ min: 0, max: concurrentSitesMax })),
  /**
   * All or nothing: no task runs unless one plan within the budget finishes all tasks within this
   * many seconds of the first auction round; 0 disables the requirement.
   */
  whole: optional(integer({ min: 0, max: Number.MAX_SAFE_INTEGER })),
  /**
   * [CHILD-1] The budget of the jobs that this job's tasks may submit. Only hosts with the ability
   * `children` are called, and they learn only that it is set.
   */
  may_submit: optional(amount()),
  /** Can be set only at submission. */
  rental: optional(rentalShape),
  /** [SPARE-1] 1: hosts may preempt the tasks, in return for a lower price. */
  interruptible: optional(integer({ min: 0, max: 1 })),
  /** [RUN-14] The files that an interrupted task keeps. Each host receives these patterns. */
  checkpoint: optional(checkpointPatternsShape),
  /** [OWNER-1] Can be set only at submission. */
  as_owner: optional(asOwnerShape),
  /** Events of which the owner is notified. An empty list disables notifications. */
  notify: optional(list(oneOf(...everyNoticeKind), { max: everyNoticeKind.length })),
  /** Mail addresses, separated by commas. */
  notify_to: optional(text({ bytesMax: 2_550, pattern: mailAddresses })),
}

export const constraintsShape = record(constraintFields)
export type Constraints = Shaped<typeof constraintsShape>
export type NoticeConstraints = Pick<Constraints, 'notify' | 'notify_to'>
