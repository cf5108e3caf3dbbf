// Determines why a site currently accepts no new work, for `gridnode version`, `health` and the
// metrics.

import type { Tables } from '../../../protocol/base/tables.ts'
import { whyAutoDrained } from '../../../protocol/machine/host/refusals.ts'
import type { CapacityRecord } from '../../../protocol/machine/model/capacity-records.ts'
import { get, viewOf } from '../../loop/tables.ts'

interface NoWork {
  readonly sinceEpochMs: number
  readonly reason: string
  /** The end of the downtime that the administrator has announced. */
  readonly untilEpochMs?: number
}

/** Returns the reason if the administrator has drained the running site. */
export function manualDrain(tables: Tables): NoWork | undefined {
  return get(tables, 'drained', 'own')
}

/** Returns the reason if the scheduler rejects every submission or provides no cores. */
export function refusedWork(tables: Tables, now: number): NoWork | undefined {
  return whyAutoDrained({ view: viewOf(tables), now }) ?? emptyFor(get(tables, 'capacity', 'own'))
}

function emptyFor(capacity: CapacityRecord | undefined): NoWork | undefined {
  if (!capacity?.reasons || capacity.coresPerTaskMax > 0) return undefined
  return { sinceEpochMs: capacity.observedEpochMs, reason: capacity.reasons.join('; ') }
}
