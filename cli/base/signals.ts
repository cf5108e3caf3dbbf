// Translates the names of signals, without their prefix, to this system's numbers.

import { constants } from 'node:os'

export function signalNumber(name: string): number | undefined {
  return constants.signals[`SIG${name}` as keyof typeof constants.signals]
}
