// Reads the options that make a job a rental: the machines, their sites and the range of starts.

import { parseSiteName } from '../../../protocol/base/ids.ts'
import {
  rentalMachinesMax,
  rentalSitesMax,
  type NoticeKind,
  type Rental,
} from '../../../protocol/rules/jobs/constraints.ts'
import type { Directives } from '../../../protocol/scripts/directives.ts'
import type { OptionLayers } from '../../../protocol/scripts/option-layers.ts'
import { beginText } from '../../../protocol/scripts/options/begin-time.ts'
import {
  integerIn,
  overrideJobOptions,
  type JobOptions,
} from '../../../protocol/scripts/options/job-options.ts'
import { numberOption, type Arguments } from '../../base/arguments.ts'
import { usageFailure } from '../../base/failure.ts'
import { exactClockText } from '../../jobs/rental-text.ts'
import { futureTime } from '../constraints.ts'
import { beginEpochMs } from '../start-conditions.ts'

export interface RentalRequest {
  /** The options of the job. Its start is a constraint, so they have no times. */
  readonly options: JobOptions
  /** The machines at each site, or empty if any sites will do. */
  readonly at: Rental['machines']
  readonly times: Pick<JobOptions, 'begin' | 'startBy' | 'startWithinSeconds'>
}

export interface StartRange {
  readonly earliestEpochMs: number
  readonly latestEpochMs: number
}

/** A user learns when the rental starts, is about to end, and ends or falls through. */
export const rentalNotices: readonly NoticeKind[] = ['start', 'ending', 'end']

const searchSeconds = 7 * 86_400

/** The options of `submit` that `rent` lacks, with their error messages. */
export const rejectedOptions: Readonly<Record<string, string>> = Object.fromEntries(
  Object.entries({
    array: 'use --machines',
    nodes: 'use --machines',
    after: 'it starts at a fixed time',
    hold: 'it starts at a fixed time',
    deadline: 'use --start-by',
    late: 'it starts on time or not at all',
    interruptible: 'its machines are reserved',
    choose: 'without --take, rent prompts for a line',
  }).map(([name, advice]) => [name, `a rental cannot have --${name}: ${advice}`]),
)

/** Throws a usage failure if the options do not describe a rental. */
export function rentalRequest(
  args: Arguments,
  directives: Directives,
  { merged, commandLine }: OptionLayers,
): RentalRequest {
  const own = overrideJobOptions(directives.options, commandLine)
  const given: Readonly<Record<string, unknown>> = { ...own, after: own.dependencies }
  for (const [name, message] of Object.entries(rejectedOptions)) {
    if (given[name]) throw usageFailure(`${message}; remove the script's directive`)
  }
  const at = machinesAt(args.list('at'))
  const count = numberOption(args, 'machines', { max: rentalMachinesMax })
  const conflict = ['machines', 'sites', 'sites-max'].find((name) => args.value(name) !== undefined)
  if (at.length > 0 && conflict) throw usageFailure(`--at and --${conflict} are mutually exclusive`)
  if (count !== undefined && merged.each !== undefined) {
    throw usageFailure('--each and --machines are mutually exclusive')
  }
  const machines = at.length > 0 ? totalOf(at) : (count ?? 1)
  const omitted = ['begin', 'startBy', 'startWithinSeconds', 'dependencies']
    .concat(Object.keys(rejectedOptions))
    .concat(at.length > 0 ? ['sitesMax'] : [])
  const retained: JobOptions = Object.fromEntries(
    Object.entries(merged).filter(([name]) => !omitted.includes(name)),
  )
  const isArray = machines > 1 && merged.each === undefined
  return {
    options: {
      ...retained,
      rerun: false,
      ...(isArray && { array: { tasks: [[0, machines - 1]], atOnce: 0 } }),
      ...(at.length > 0 && { sites: at.map(({ site }) => site) }),
    },
    at,
    times: own,
  }
}

/** Checks the number of tasks that --each has produced. */
export function checkMachines({ at }: RentalRequest, tasks: number): void {
  if (tasks > rentalMachinesMax) {
    throw usageFailure(`--each: expected at most ${rentalMachinesMax} matches, got ${tasks}`)
  }
  if (at.length > 0 && totalOf(at) !== tasks) {
    throw usageFailure(`--each: expected one match for each machine of --at, got ${tasks}`)
  }
}

/** Resolves the times to whole seconds. Throws a usage failure if the range is empty. */
export function startRange({ times }: RentalRequest, nowEpochMs: number): StartRange {
  const { begin, startBy, startWithinSeconds = searchSeconds } = times
  const wholeSecond = (epochMs: number): number => Math.ceil(epochMs / 1_000) * 1_000
  const earliestEpochMs = wholeSecond(beginEpochMs(begin, nowEpochMs) ?? nowEpochMs)
  if (earliestEpochMs < nowEpochMs) {
    throw usageFailure(`--begin: ${exactClockText(earliestEpochMs, nowEpochMs)} is in the past`)
  }
  const latestEpochMs = startBy
    ? wholeSecond(futureTime('start-by', startBy, nowEpochMs))
    : earliestEpochMs + startWithinSeconds * 1_000
  if (latestEpochMs < earliestEpochMs) throw usageFailure('--start-by is before --begin')
  return { earliestEpochMs, latestEpochMs }
}

/** Returns the times as specified, in a form that is stable across runs of the command. */
export function typedRange({ times }: RentalRequest): string {
  const { begin, startBy, startWithinSeconds = searchSeconds } = times
  return `${begin ? beginText(begin) : 'now'}, ${startBy ? beginText(startBy) : startWithinSeconds}`
}

function machinesAt(texts: readonly string[]): Rental['machines'] {
  if (texts.length > rentalSitesMax) {
    throw usageFailure(`--at: expected at most ${rentalSitesMax} sites, got ${texts.length}`)
  }
  const at = texts.map((text) => {
    const [, name = '', digits = ''] = /^(.*)=(.*)$/.exec(text) ?? []
    const [site, count] = [parseSiteName(name), integerIn(digits, { min: 1, max: 10 ** 9 })]
    if (site && count !== undefined) return { site, count }
    throw usageFailure(`--at: expected SITE=N such as b.example=2, got ${text}`)
  })
  const repeated = at.find(({ site }, index) => at.findIndex((one) => one.site === site) < index)
  if (repeated) throw usageFailure(`--at: ${repeated.site} is specified twice`)
  if (totalOf(at) <= rentalMachinesMax) return at
  throw usageFailure(`--at: expected at most ${rentalMachinesMax} machines, got ${totalOf(at)}`)
}

function totalOf(at: Rental['machines']): number {
  return at.reduce((sum, { count }) => sum + count, 0)
}
