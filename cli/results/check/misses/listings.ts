// [MISS-3] Compares a task's listings with the entries that the home had at the snapshot, and finds the
// uses of an unsent entry that no failed lookup shows.

import { lstatSync } from 'node:fs'
import { dirname } from 'node:path'
import type { Lookup } from '../../../../protocol/rules/jobs/data/lookups.ts'
import { attempt, statusOf } from '../../../submit/local-paths.ts'
import { isHarmless } from '../../../submit/share/harmless-paths.ts'
import { isModule } from '../../../submit/share/listing-order.ts'
import { readableEntries } from '../../../submit/share/select-files.ts'
import { isUnder } from '../../../submit/share/share-draft.ts'
import { repositoryAbove } from '../../../submit/share/supply.ts'
import { ownOutputTest } from './job-outputs.ts'
import { isSiteSoftware } from './system-files.ts'
import { isIgnored, wasAvailable, type TaskView } from './task-view.ts'

/** Both exceed the number of names that a job can have, so an entry that it lacks is among them. */
const entriesPerDirectoryMax = 200_000
const entriesMax = 1_000_000

/** Returns a test of whether the reader of a directory looks at an entry. */
export function noticedBy({ kind }: Pick<Lookup, 'kind'>): (path: string) => boolean {
  return kind === 'imported' ? isModule : () => true
}

/** Returns a function that finds an entry which the listing of a real path has lacked. */
export function openListings(view: TaskView): (listing: Lookup) => string | undefined {
  const { record, layers, pathsOf } = view
  const isUnsent = unsentTest(view)
  let entriesLeft = entriesMax
  return (listing) => {
    const { path: directory } = listing
    // The versions of software are compared as a whole, or may differ.
    const isSoftware = isUnder(directory, layers)
      ? !isUnder(directory, record.snapshot?.dataLayers ?? [])
      : !isUnder(directory, record.directories ?? []) && isSiteSoftware(directory, view)
    if (isSoftware) return undefined
    const entries = readableEntries(directory, Math.min(entriesPerDirectoryMax, entriesLeft))
    entriesLeft -= entries.length
    const notices = noticedBy(listing)
    return entries
      .map(({ name }) => `${directory}/${name}`)
      .find((path) => !pathsOf('unsent').has(path) && notices(path) && isUnsent(path))
  }
}

/** Returns the unsent entries that the task has used. */
export function usedUnsent(view: TaskView): string[] {
  const { entries, record, layers, seen, pathsOf } = view
  const isUnsent = unsentTest(view)
  const isCopy = (path: string): boolean =>
    isUnder(path, [record.root, ...(record.directories ?? [])]) && !isUnder(path, layers)
  const visited = new Set<string>()
  const unsentIn = (directory: string): string[] => {
    if (visited.has(directory)) return []
    visited.add(directory)
    return readableEntries(directory, entriesPerDirectoryMax).flatMap((entry) => {
      const path = `${directory}/${entry.name}`
      return isUnsent(path) ? path : entry.isDirectory() && seen.has(path) ? unsentIn(path) : []
    })
  }
  const has = (path: string, ...kinds: Lookup['kind'][]): boolean =>
    kinds.some((kind) => pathsOf(kind).has(path))

  // No plain run lists an entry and then fails to find it, whatever the entry is.
  const vanished = [...pathsOf('unsent')].filter(
    (path) => has(path, 'missing') && has(dirname(path), 'listed', 'globbed') && !seen.has(path),
  )
  // A call that creates a file may fail if it exists, or keep its content.
  const replaced = new Set<string>()
  const created = entries.flatMap(({ kind, path }) => {
    if (kind === 'written') replaced.add(path)
    const depends =
      kind === 'claimed' ||
      (kind === 'created' && !has(path, 'ensured') && readableEntries(path, 1).length > 0) ||
      (kind === 'opened' && has(path, 'written', 'appended'))
    return depends && !replaced.has(path) && isCopy(path) && isUnsent(path) ? path : []
  })
  // A directory cannot be removed with such an entry, and would take it along to a new name.
  const left = [...pathsOf('deleted')]
    .filter((path) => isCopy(path) && attempt(() => lstatSync(path).isDirectory()))
    .flatMap(unsentIn)
  return [...vanished, ...created, ...left]
}

/** Tests whether the home had an entry at the snapshot, and the task did not get it. */
function unsentTest(view: TaskView): (path: string) => boolean {
  const { record, rules, layers, seen } = view
  const isOwnOutput = ownOutputTest(record)
  return (path) => {
    if (seen.has(path) || isHarmless(path, rules.home)) return false
    // A name that is not UTF-8 is never sent, and its decoded form names no file.
    if (path.includes('\ufffd') && !statusOf(path)) return true
    // A layer has all the other entries of its time.
    const isHistory = repositoryAbove(path) === dirname(path)
    if (isUnder(path, layers) && !isIgnored(path, view) && !rules.privacyOf(path) && !isHistory)
      return (statusOf(path)?.birthtimeMs ?? 0) >= (record.snapshot?.epochMs ?? Infinity)
    return wasAvailable(path, view) && !isOwnOutput(path)
  }
}
