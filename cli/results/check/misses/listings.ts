// [MISS-3] Finds an entry that a directory has here, and that was absent when a task listed it.

import { basename, dirname, extname } from 'node:path'
import { type Lookup } from '../../../../protocol/rules/jobs/data/lookups.ts'
import { isInside } from '../../../../protocol/rules/jobs/roots.ts'
import { attempt, statusOf } from '../../../submit/local-paths.ts'
import { ignoreName } from '../../../submit/share/ignore-file.ts'
import { readableEntries } from '../../../submit/share/select-files.ts'
import { isUnder } from '../../../submit/share/share-draft.ts'
import { isHarmless } from './harmless-paths.ts'
import { outputTest } from './job-outputs.ts'
import { selectionIn } from './script-patterns.ts'
import { isSiteSoftware } from './system-files.ts'
import { ageOf, isIgnored, type TaskView } from './task-view.ts'

export const listingKinds: readonly Lookup['kind'][] = ['listed', 'globbed', 'imported']

/** Both exceed the number of files that a job can have, so an entry that was not sent is among them. */
const entriesPerDirectoryMax = 200_000
const entriesMax = 1_000_000

/** Returns a test of whether the reader of a directory, given by its real path, looks at an entry. */
export function noticedBy(
  { kind, path: directory }: Lookup,
  view: TaskView,
): (path: string) => boolean {
  const { patterns } = view.record.snapshot ?? {}
  // Another program may have made the same calls as Python, but hardly for the directory of a script.
  if (kind === 'imported' && hasModules(directory, view))
    return (path) =>
      /\/\w+(\.pyc?|(\.[\w-]+)?\.so)$/.test(path) ||
      (/\/\w+$/.test(path) && !!statusOf(`${path}/__init__.py`))
  if (kind !== 'globbed') return () => true
  const { isExplained, selects } = selectionIn(directory, patterns)
  return (path) => selects(basename(path)) || (!isExplained && !basename(path).startsWith('.'))
}

function hasModules(directory: string, { scriptDirectories, record }: TaskView): boolean {
  const { searched = [] } = record.snapshot ?? {}
  return (
    scriptDirectories.has(directory) ||
    directory === record.directory ||
    searched.includes(directory)
  )
}

/** Returns a function that finds the absent entry with the most weight. */
export function openListings(view: TaskView): (listing: Lookup) => string | undefined {
  const { record, rules, layers, seen, mayRunInPlace, scriptDirectories } = view
  const { whole = [], dataLayers = [], patterns } = record.snapshot ?? {}
  const isOutput = outputTest(record)
  // Only a program that copies or archives a whole directory reads its ignore file.
  const copied = [...view.pathsOf('opened')].flatMap((path) =>
    basename(path) === ignoreName ? dirname(path) : [],
  )
  const isExcluded = (path: string): boolean =>
    isIgnored(path, view) || rules.privacyOf(path) !== undefined
  const readKinds = new Set(
    [...view.pathsOf('opened')].map((path) => dirname(path) + extname(path)),
  )
  let entriesLeft = entriesMax

  return (listing) => {
    const { kind, path: directory } = listing
    const [isWhole, isLayer] = [isUnder(directory, whole), isUnder(directory, layers)]
    if (isLayer && !isUnder(directory, dataLayers)) return undefined
    // The host has its own entries in such directories as /home, /scratch and /opt/modulefiles.
    const isOfHost = isInside(dirname(rules.home), directory) || dirname(directory) === '/'
    if (!isWhole && (isOfHost || isSiteSoftware(directory, view))) return undefined
    const notices = noticedBy(listing, view)
    const { selects } = selectionIn(directory, patterns)

    const isUnselectedOutput = (path: string): boolean =>
      !selects(basename(path)) && !!view.isOtherOutput?.(path)

    const weightOfEntry = (path: string): 'always' | 'never' => {
      const name = basename(path)
      // A name that is not UTF-8 is never sent, and its decoded form names no file.
      const isUndecodable = name.includes('\ufffd') && !statusOf(path)
      const age = isUndecodable ? 'snapshot' : ageOf(path, view)
      if (!age || (age === 'queued' && (isOutput(path) || isUnselectedOutput(path)))) return 'never'
      // A layer has its other entries. Without a home, `--in` may have chosen those of a directory.
      const isChosen =
        isLayer || (isWhole && !mayRunInPlace && !attempt(() => rules.isResult(path)))
      if (isChosen && age === 'snapshot' && !isExcluded(path) && !isUndecodable) return 'never'
      if (isHarmless(path, rules.home)) return 'never'
      // The scan has followed the imports, and the other modules are rarely optional.
      if (kind === 'imported' && hasModules(directory, view)) return isWhole ? 'always' : 'never'
      const isOwnOutput = isOutput(path) && (isWhole || hasModules(directory, view))
      if (isOwnOutput && !isExcluded(path)) return 'never'
      if (selects(name) || isUnder(directory, copied)) return 'always'
      if (name === '.git' || isOwnOutput) return 'never'
      // `ls` and Python's libraries list the job's directory in passing, and such a job would always fail.
      const isPassing = scriptDirectories.has(directory)
        ? name.startsWith('.') || isWhole || isExcluded(path)
        : name.startsWith('.') && !isIgnored(path, view)
      const isLikeInput = extname(name) !== '' && readKinds.has(directory + extname(name))
      return !mayRunInPlace && isPassing && !isLikeInput ? 'never' : 'always'
    }

    const entries = readableEntries(directory, Math.min(entriesPerDirectoryMax, entriesLeft))
    entriesLeft -= entries.length
    for (const { name } of entries) {
      const path = `${directory}/${name}`
      const weight = seen.has(path) || !notices(path) ? 'never' : weightOfEntry(path)
      if (weight === 'always') return path
    }
    return undefined
  }
}
