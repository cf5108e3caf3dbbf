// Keeps a batch job at its home if its script shows that its tasks depend on each other. This only
// saves a run: the record of a task reveals all other coordination through files.

import { basename, resolve } from 'node:path'
import { rangesSize } from '../../../protocol/base/ranges.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { Scan, ScannedCommand } from '../../../protocol/scripts/shell/scan-result.ts'
import { isFixed } from '../../../protocol/scripts/shell/values.ts'
import { resolveLinks } from '../local-paths.ts'
import { isUnder, keepAtHome, mayStayInPlace, type Draft } from './share-draft.ts'

const cause = { code: 'coordination' } as const

/** @param scanOfArray scans the job for any of its array's tasks */
export function addCoordination(
  draft: Draft,
  { array, facts }: JobOptions,
  scanOfArray: () => Scan,
): void {
  const { sends, scan } = draft
  const mayStay = mayStayInPlace(draft)
  if (sends !== 'directory') return
  // A task that has run in place leaves no results that its successor could inherit elsewhere.
  if (mayStay && array?.atOnce === 1 && rangesSize(array.tasks) > 1)
    keepAtHome(draft, { text: 'each task may continue from the files of the previous one', cause })
  // The task that starts the file could be copied back, or run again, after the others have added to it.
  const isTask = facts?.array_task !== undefined && startedFile(scan) !== undefined
  const table = isTask
    ? startedFile(scanOfArray())
    : array && rangesSize(array.tasks) > 1 && startedFile(scan)
  if (table && isUnder(resolveLinks(table).real, [...draft.writable])) {
    const text = `its tasks both overwrite and append to ${basename(table)}`
    const obstacle = { text, advice: 'start the file before you submit the array', cause }
    if (mayStay) keepAtHome(draft, obstacle)
    else draft.warnings.push(obstacle)
  }
  const origin = [...scan.wrappers, ...scan.commands].find((one) => locksCopy(draft, one))
  if (!origin) return
  const text = 'the job uses flock as a lock'
  if (mayStay) keepAtHome(draft, { text, origin, cause })
  else
    draft.warnings.push({
      text: `${text}, but each task has its own copy of the files`,
      origin,
      cause,
    })
}

function startedFile({ writes }: Scan): string | undefined {
  const appended = new Set(writes.flatMap(({ path, mode }) => (mode === 'append' ? path : [])))
  return writes.find(
    ({ path, mode }) =>
      isFixed(path) && appended.has(path) && mode !== 'append' && mode !== 'header',
  )?.path
}

/** Other paths, such as those in /tmp, are not shared between the nodes of a cluster either. */
function locksCopy({ top, writable }: Draft, { words, directory = top }: ScannedCommand): boolean {
  if (basename(words[0] ?? '') !== 'flock') return false
  // Without a name, flock(1) locks a descriptor.
  const name = words.slice(1).find((word) => !/^(-|\d+$)/.test(word)) ?? '*'
  return name.startsWith('*') || isUnder(resolveLinks(resolve(directory, name)).real, [...writable])
}
