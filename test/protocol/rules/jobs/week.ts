// Builds times and opening hours for tests.

import { parseHours, type Span } from '../../../../protocol/rules/jobs/hours.ts'
import { assert } from '../../../harness.ts'

/** A time in the week that began on Monday, January 5, 1970. */
export function at(day: number, hour: number, minute = 0): number {
  return Date.UTC(1970, 0, 5 + day, hour, minute)
}

export function hours(...texts: readonly string[]): readonly Span[] {
  return texts.flatMap((text) => {
    const read = parseHours(text)
    return read.ok ? read.value : assert.fail(read.refusal.detail)
  })
}
