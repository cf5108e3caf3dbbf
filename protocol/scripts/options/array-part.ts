// Parses one comma-separated part of an array specification, such as `7`, `0-15` or `1-9:2`.

import { limits } from '../../base/limits.ts'
import { rangesOf, type Ranges } from '../../base/ranges.ts'

export function readArrayPart(part: string): Ranges | 'too_many' | undefined {
  const match = /^([0-9]{1,9})(?:-([0-9]{1,9})(?::([0-9]{1,9}))?)?$/.exec(part)
  if (!match) return undefined
  const first = Number(match[1])
  const last = match[2] === undefined ? first : Number(match[2])
  const step = match[3] === undefined ? 1 : Number(match[3])
  if (last < first || step < 1) return undefined
  if (step === 1) return [[first, last]]
  const count = Math.floor((last - first) / step) + 1
  if (count > limits.tasksPerJob) return 'too_many'
  return rangesOf(Array.from({ length: count }, (_, i) => first + i * step))
}
