// Reads a ledger's history without waiting, from a log in memory.

import type { LogRead, Reading } from '../../../protocol/machine/ledger/history.ts'

export function readNow<T>(reading: Reading<T>, get: (wanted: LogRead) => unknown): T {
  let next = reading.next()
  while (next.done !== true) next = reading.next(get(next.value))
  return next.value
}
