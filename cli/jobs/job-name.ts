// Parses a job argument: a number, id or id prefix, optionally followed by task indices in brackets
// and by the home site, as in `3f2a[3-5]@b.example`.

import { jobOfDecimal, jobWordPattern } from '../../protocol/base/decimal-id.ts'
import { limits } from '../../protocol/base/limits.ts'
import { addRanges, formatRanges, type Ranges } from '../../protocol/base/ranges.ts'
import { usageFailure } from '../base/failure.ts'

export interface JobName {
  readonly id: string
  /** Canonical ranges, or undefined for all tasks. */
  readonly tasks: string | undefined
  /** Undefined if the home is not specified; the local site is then searched first. */
  readonly site: string | undefined
}

/**
 * Validates the syntax of a job id or prefix. The daemon checks that it identifies exactly one job.
 */
export function jobArgument(arg: string | undefined): string {
  if (arg !== undefined && jobWordPattern.test(arg)) return arg
  // The decimal id of a job without a number. The daemon recognizes the shorter ones.
  const decimal = /^[0-9]{13,15}$/.test(arg ?? '') ? jobOfDecimal(arg!) : undefined
  if (decimal) return decimal
  const got = arg === undefined || arg === '' ? 'none' : `'${arg}'`
  throw usageFailure(
    `expected a job id (a number, 12 hexadecimal digits, or at least the first 4), got ${got}. Run ` +
      "'gridnode status' to list jobs.",
  )
}

export function jobName(arg: string | undefined): JobName {
  const match = /^([^[\]@]*)(?:\[([^[\]@]*)\])?(?:@([a-z0-9.-]{1,253}))?$/.exec(arg ?? '')
  const id = jobArgument(match?.[1] ?? arg)
  const tasks = match?.[2] === undefined ? undefined : taskArgument(match[2])
  return { id, tasks, site: match?.[3] }
}

/** Parses `3`, `3-5` or `1,7-9`, in any order. */
function taskArgument(arg: string): string {
  let all: Ranges = []
  for (const part of arg.split(',')) {
    const match = /^([0-9]{1,9})(?:-([0-9]{1,9}))?$/.exec(part)
    const first = Number(match?.[1])
    const last = Number(match?.[2] ?? match?.[1])
    if (!match || last < first || last > limits.taskNumberMax) {
      throw usageFailure(`expected task indices such as 3 or 3-5,9, got '${arg}'`)
    }
    all = addRanges(all, [[first, last]])
  }
  return formatRanges(all)
}
