// [NATIVE-14] Stores which files had changed since the snapshot when a task left for another site. At
// its end, their times may no longer show that.

import type { Context } from '../../../base/command.ts'
import { openTable, type Table } from '../../../base/state-table.ts'

export interface Outdated {
  /** The time of the comparison. */
  readonly epochMs: number
  /** Absolute. */
  readonly paths: readonly string[]
}

const jobsMax = 2_000

/** By job id, then by task. */
export function openOutdated(context: Context): Table<Readonly<Record<number, Outdated>>> {
  return openTable(context, 'native-outdated', jobsMax)
}
