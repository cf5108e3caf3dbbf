// [NATIVE-14] Stores which files had changed since the snapshot when a task started at another site,
// and determines from the task's lookups whether it used one of them.

import { basename, dirname } from 'node:path'
import type { Lookup } from '../../../protocol/rules/jobs/data/lookups.ts'
import type { Context } from '../../base/command.ts'
import { openTable, type Table } from '../../base/state-table.ts'
import { resolveLinks } from '../../submit/local-paths.ts'

/** All paths are absolute. */
export interface Outdated {
  /** The time of the comparison. */
  readonly epochMs: number
  readonly paths: readonly string[]
  /** Those that were added or removed, except the standard output and error of jobs. */
  readonly entries: readonly string[]
  /** Those of them that may match a pattern of the script. */
  readonly matches: readonly string[]
}

const jobsMax = 2_000

/** By job id, then by task. */
export function openOutdated(context: Context): Table<Readonly<Record<number, Outdated>>> {
  return openTable(context, 'native-outdated', jobsMax)
}

/**
 * Returns the first changed path on which the task's result may depend.
 *
 * @param matched the directories in which the scan has expanded a pattern
 */
export function usedOutdated(
  lookups: readonly Lookup[],
  outdated: Outdated,
  matched: readonly string[] = [],
): string | undefined {
  const paths = new Set(outdated.paths)
  const byDirectory = Map.groupBy(outdated.entries, (path) => dirname(path))
  const usedBy = ({ kind, path }: Lookup): string | undefined => {
    if (kind === 'created' || kind === 'home') return undefined
    const { real } = resolveLinks(path)
    const entries = byDirectory.get(real) ?? []
    if (kind === 'imported') return entries.find((one) => /\.(py|so)$/.test(one))
    if (kind === 'globbed' && matched.includes(real))
      return outdated.matches.find((one) => dirname(one) === real)
    if (kind === 'listed' || kind === 'globbed')
      return entries.find((one) => !basename(one).startsWith('.'))
    return paths.has(real) ? real : undefined
  }
  return lookups.map(usedBy).find(Boolean)
}
