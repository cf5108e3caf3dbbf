// Defines the result of resolving a job's data options, and summarizes it for the job document.

import {
  summarizeList,
  type DataSummary,
  type ListedData,
  type LocalTree,
} from '../../../protocol/rules/jobs/data/list-summary.ts'
import type { Secret } from '../../../protocol/rules/jobs/data/secrets.ts'
import { failure, usageFailure } from '../../base/failure.ts'
import type { PlacedInput } from '../inputs.ts'
import type { LocalImage } from './local-image.ts'

export interface ResolvedData extends ListedData {
  /** The local inputs that are read-only or belong to one task. */
  readonly local: readonly PlacedInput[]
  /** This many entries at the end of the list are omitted if their names are in use or exceed a limit. */
  readonly optionalEntries?: number
  readonly localImage?: LocalImage | undefined
  readonly secrets: readonly Secret[]
  /** Lines for standard error. */
  readonly notes: readonly string[]
}

/** @throws CommandFailure with the code `bad_inputs` or `usage` */
export function summarizeData(data: ResolvedData, tree: LocalTree): DataSummary {
  const summary = summarizeList(data, tree)
  if (summary.ok) return summary.value
  if (data.optionalEntries) {
    const entries = data.list.entries.slice(0, -data.optionalEntries)
    return summarizeData({ ...data, list: { ...data.list, entries }, optionalEntries: 0 }, tree)
  }
  const { reason, detail } = summary.refusal
  if (reason === 'bad_list') throw failure('bad_inputs', detail)
  const advice =
    reason === 'same_name' ? '; rename one with --in URL,name=NAME or --in PATH=NAME' : ''
  throw usageFailure(detail + advice)
}
