// [NATIVE-14] Stores which files had changed since the snapshot when a task started at another site,
// and determines from the task's lookups whether it used one of them.

import { dirname } from 'node:path'
import type { Lookup } from '../../../../protocol/rules/jobs/data/lookups.ts'
import { absolutePathOf } from '../../../../protocol/rules/jobs/roots.ts'
import type { Context } from '../../../base/command.ts'
import { openTable, type Table } from '../../../base/state-table.ts'
import { resolveLinks, statusOf } from '../../../submit/local-paths.ts'
import { isHarmless } from './harmless-paths.ts'
import { outputTest } from './job-outputs.ts'
import { listingKinds, noticedBy } from './listings.ts'
import { isCommon, type Outdated, type TaskView } from './task-view.ts'

export type { Outdated }

const jobsMax = 2_000
/** An append or an overwrite does not depend on what the file contained. */
const uses: readonly Lookup['kind'][] = ['opened', 'examined', 'claimed']

/** By job id, then by task. */
export function openOutdated(context: Context): Table<Readonly<Record<number, Outdated>>> {
  return openTable(context, 'native-outdated', jobsMax)
}

/** Returns the first path that changed before the task started, and on which its result may depend. */
export function usedOutdated(view: TaskView): string | undefined {
  const { entries, outdated, rules, record, mayRunInPlace } = view
  if (!outdated && !mayRunInPlace) return undefined
  const paths = new Set(outdated?.paths)
  const byDirectory = Map.groupBy(outdated?.entries ?? [], (path) => dirname(path))
  const [isOutput, wasEdited] = [outputTest(record), editTest(view)]
  const matters = (path: string): boolean => !isHarmless(path, rules.home) && !isCommon(path, view)
  const usedBy = ({ kind, path }: Lookup): string | undefined => {
    const real =
      kind === 'opened' || kind === 'examined' || paths.size === 0 ? path : resolveLinks(path).real
    if (listingKinds.includes(kind))
      return byDirectory
        .get(real)
        ?.filter(matters)
        .find(noticedBy({ kind, path: real }, view))
    // `ls -l` and `find` examine every entry.
    if (kind === 'examined' && isOutput(real)) return undefined
    const isUsed = uses.includes(kind)
      ? paths.has(real) || wasEdited(real)
      : (kind === 'missing' || kind === 'unwritable') && paths.has(real) && !view.seen.has(real)
    return isUsed && matters(real) ? real : undefined
  }
  return entries.map(usedBy).find(Boolean)
}

/** A task may wait at its host after the last comparison, and only native jobs have one at all. */
function editTest(view: TaskView): (path: string) => boolean {
  const { record, sent, given = sent, startedEpochMs, mayRunInPlace } = view
  if (!mayRunInPlace || startedEpochMs === undefined) return () => false
  const digests = new Map(given.files.map(([path, digest]) => [path, digest]))
  // The task has its other files from a parent or a repair, which the snapshot does not date.
  const files = new Map(
    sent.files
      .filter(([path, digest]) => digests.get(path) === digest)
      .map((file) => [absolutePathOf(record.root, file[0]), file]),
  )
  return (path) => {
    const [, , , modifiedEpochUs, sizeBytes] = files.get(path) ?? []
    const status = modifiedEpochUs ? statusOf(path) : undefined
    if (!status || status.ctimeMs >= startedEpochMs) return false
    const differs =
      status.size !== sizeBytes || Math.abs(status.mtimeMs - modifiedEpochUs! / 1_000) >= 1
    return differs && status.ctimeMs >= record.snapshot!.epochMs
  }
}
