// Reads the name of a job on the command line: its whole id, or enough of the first digits; perhaps
// with tasks in brackets, and with its home after an @: `3f2a[3-5]@b.example`.

import { jobOfDecimal } from '../../protocol/base/decimal-id.ts'
import { limits } from '../../protocol/base/limits.ts'
import { addRanges, formatRanges, type Ranges } from '../../protocol/base/ranges.ts'
import { usageFailure } from '../base/failure.ts'

export interface JobName {
  readonly id: string
  /** Canonical ranges; undefined: all of them. */
  readonly tasks: string | undefined
  /** Undefined: this node, or any site. */
  readonly site: string | undefined
}

/** Returns the argument if it can be an id. The node decides whether it names one job. */
export function jobArgument(word: string | undefined): string {
  if (word !== undefined && /^[0-9a-f]{4,12}$/.test(word)) return word
  // The batch commands print ids in base ten. Shorter ones cannot be told from hexadecimal digits.
  const decimal = /^[0-9]{13,15}$/.test(word ?? '') ? jobOfDecimal(word!) : undefined
  if (decimal) return decimal
  const got = word === undefined || word === '' ? 'none' : `'${word}'`
  throw usageFailure(
    `expected a job's id (12 hexadecimal digits, or at least its first 4), got ${got}. ` +
      "'gridnode status' lists the jobs.",
  )
}

export function jobName(word: string | undefined): JobName {
  const match = /^([^[\]@]*)(?:\[([^[\]@]*)\])?(?:@([a-z0-9.-]{1,253}))?$/.exec(word ?? '')
  const id = jobArgument(match?.[1] ?? word)
  const tasks = match?.[2] === undefined ? undefined : taskArgument(match[2])
  return { id, tasks, site: match?.[3] }
}

/** Reads `3`, `3-5` or `1,7-9`, in any order. */
function taskArgument(word: string): string {
  let all: Ranges = []
  for (const part of word.split(',')) {
    const match = /^([0-9]{1,9})(?:-([0-9]{1,9}))?$/.exec(part)
    const first = Number(match?.[1])
    const last = Number(match?.[2] ?? match?.[1])
    if (!match || last < first || last > limits.taskNumberMax) {
      throw usageFailure(`expected numbers of tasks such as 3 or 3-5,9, got '${word}'`)
    }
    all = addRanges(all, [[first, last]])
  }
  return formatRanges(all)
}
