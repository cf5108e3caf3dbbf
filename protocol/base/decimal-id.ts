// Converts job ids to and from decimal numbers, for batch commands and task environment variables.
// The conversion is arithmetic, so all sites, users and tasks see the same number without a lookup
// table, and no number is reused.
//
// Invariant: the range is 0 to 2^48 - 1, which is at most 15 digits and exact in a double.

import type { JobId } from './ids.ts'

const idDigits = 12

/** @param id a full job id of 12 hexadecimal digits */
export function decimalOf(id: JobId | string): string {
  return String(Number.parseInt(id, 16))
}

/** Returns undefined if the text is not a valid decimal job id. */
export function jobOfDecimal(text: string): JobId | undefined {
  if (!/^(0|[1-9][0-9]{0,14})$/.test(text)) return undefined
  const number = Number(text)
  if (number >= 2 ** 48) return undefined
  return number.toString(16).padStart(idDigits, '0') as string as JobId
}
