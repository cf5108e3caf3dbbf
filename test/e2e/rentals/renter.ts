// Rents machines in end-to-end tests, through `gridnode rent`.

import { assert } from '../../harness.ts'
import { gridnodeAs, type As, type Ran } from '../command.ts'
import type { Site } from '../site.ts'

export interface Rented {
  readonly job: string
  readonly rental: { readonly startEpochMs: number; readonly endEpochMs: number }
  readonly sites: readonly { readonly site: string; readonly machines: number }[]
  /** In microcredits. */
  readonly atMost: string
}

/** The settings of a host that rents out this many cores at short notice. */
export function rentsOut(cores: number): Record<string, string> {
  return { 'rentals.cores': String(cores), 'rentals.lead_time_min': '"1s"' }
}

/** Returns the options for exactly this start, which is rounded down to a second. */
export function startingAt(epochMs: number): string[] {
  const at = new Date(epochMs)
  const local = new Date(epochMs - at.getTimezoneOffset() * 60_000).toISOString().slice(0, 19)
  return ['--begin', local, '--start-by', local]
}

/** Returns the options for a start this long after the command has read its inputs. */
export function startingIn(seconds: number): string[] {
  return ['--begin', `now+${seconds}`, '--start-by', `now+${seconds}`]
}

/** Runs `gridnode rent --take 1 WORDS`. */
export function tryToRent(home: Site, words: readonly string[], as: As): Promise<Ran> {
  return gridnodeAs(home, ['rent', '--take', '1', ...words], as)
}

/** Reserves the first line of the table, and returns once the rental is confirmed. */
export async function rent(home: Site, words: readonly string[], as: As): Promise<Rented> {
  const { code, out, err } = await tryToRent(home, ['--json', ...words], as)
  assert.equal(code, 0, `gridnode rent: ${err}`)
  return JSON.parse(out) as Rented
}
