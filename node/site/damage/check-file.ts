// Stores the position and the findings of the background check in a file, because the database may
// no longer accept writes.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { integer, list, optional, record, shaped, text } from '../../../protocol/base/shape.ts'
import { listedMax, type CheckState } from '../../ledger/damage/damage-check.ts'
import { replaceFile } from '../../system/files.ts'

export const checkFileName = 'damage-check'

const whole = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
const key = text({ bytesMax: 65_536 })
const stateShape = record({
  pass: whole,
  scan: whole,
  cursor: key,
  found: list(record({ table: key, key, entry: optional(whole), pass: whole }), {
    max: listedMax + 1,
  }),
})

/** Returns undefined if the file is missing or invalid. A new pass then finds the damage again. */
export function readCheckState(directory: string): CheckState | undefined {
  try {
    const state = shaped(
      stateShape,
      JSON.parse(readFileSync(join(directory, checkFileName), 'utf8')),
    )
    return state.ok && (state.value.scan > 0 || /^\d*$/.test(state.value.cursor))
      ? state.value
      : undefined
  } catch {
    return undefined
  }
}

export function writeCheckState(directory: string, state: CheckState): void {
  replaceFile(join(directory, checkFileName), `${JSON.stringify(state)}\n`, 0o600)
}
