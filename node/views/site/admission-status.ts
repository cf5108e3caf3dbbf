// Tells why a site takes no new work now, for `gridnode version`, `health` and the metrics.

import type { Tables } from '../../../protocol/base/tables.ts'
import { whyNoWorkTaken } from '../../../protocol/machine/host/refusals.ts'
import type { CapacityRecord } from '../../../protocol/machine/model/tables.ts'
import { get, viewOf } from '../../loop/tables.ts'

export interface NoWork {
  readonly sinceEpochMs: number
  readonly reason: string
}

/** The administrator has drained the site while it runs. */
export function drainedByHand(tables: Tables): NoWork | undefined {
  return get(tables, 'drained', 'own')
}

/** The scheduler refuses every submission, or gives no core to any task. */
export function refusedWork(tables: Tables, now: number): NoWork | undefined {
  return whyNoWorkTaken({ view: viewOf(tables), now }) ?? emptyFor(get(tables, 'capacity', 'own'))
}

function emptyFor(capacity: CapacityRecord | undefined): NoWork | undefined {
  if (!capacity?.reasons || capacity.coresPerTaskMax > 0) return undefined
  return { sinceEpochMs: capacity.observedEpochMs, reason: capacity.reasons.join('; ') }
}
