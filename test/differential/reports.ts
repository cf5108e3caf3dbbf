// Decides which differences the owner has been notified of. A message counts only for the paths that
// it names, so that an unrelated message excuses nothing.

import { dirname, join, relative } from 'node:path'
import { shownPath } from '../../protocol/rules/jobs/unreturned.ts'
import type { Observed } from './through-gridnode.ts'
import { isAtOrBelow, isSame, jobDirectory, type Entry, type Tree } from './tree.ts'

/** Returns those of the differing paths that none of these lines reports. */
export function unreported(
  notes: readonly string[],
  {
    home,
    before,
    after,
    expected,
  }: Pick<Observed, 'home' | 'before' | 'after'> & { readonly expected: Tree },
  differing: readonly string[],
): string[] {
  const created = [...expected.keys()].filter(
    (path) =>
      !before.has(path) &&
      differing.some((one) => isAtOrBelow(one, path) || isAtOrBelow(path, one)),
  )
  const candidates = [...new Set([...differing, ...created])]
  const spelled = candidates.filter((path) => notes.some((note) => names(note, { home, path })))
  // A truncated name fits many paths, but reports only one.
  const truncating = notes.filter((note) => note.includes('... was not returned'))
  const fitting = candidates.filter(
    (path) =>
      !spelled.includes(path) && truncating.some((note) => names(note, { home, path }, shownPath)),
  )
  const isAmbiguous =
    fitting.filter((path) => !fitting.includes(dirname(path))).length > truncating.length
  const named = isAmbiguous ? spelled : [...spelled, ...fitting]
  // A message about an entry explains its directory, but not a file that should replace that.
  const isOnlyParent = (path: string): boolean =>
    expected.has(path)
      ? expected.get(path)!.kind === 'directory' && after.get(path)?.kind !== 'directory'
      : after.get(path)?.kind === 'directory'
  // The directory itself does not differ if a later job has created it again.
  const keptDirectories = [...before.keys()].filter((path) =>
    notes.some((note) => note.includes('not deleted, ') && names(note, { home, path })),
  )
  const isKept = (path: string): boolean =>
    isSame(before.get(path), after.get(path)) &&
    !expected.has(path) &&
    keptDirectories.some((one) => isAtOrBelow(path, one))
  // Results at a limit omit a directory, and so its mode, if they omit all of its entries.
  const isOmitted = (path: string): boolean =>
    [before, after, expected].every((tree) => tree.get(path)?.kind === 'directory') &&
    isSame(before.get(path), after.get(path)) &&
    [...expected.keys()].some(
      (one) =>
        one !== path &&
        isAtOrBelow(one, path) &&
        notes.some(
          (note) => note.endsWith('the limit for results') && names(note, { home, path: one }),
        ),
    )
  const rest = differing.filter(
    (path) =>
      !isKept(path) &&
      !isOmitted(path) &&
      !named.some(
        (one) => isAtOrBelow(path, one) || (isOnlyParent(path) && isAtOrBelow(one, path)),
      ),
  )
  const counted = notes.reduce(
    (sum, note) => sum + unnamedCount(note),
    isAmbiguous ? truncating.length : 0,
  )
  const isPartlyAppended = (path: string): boolean => {
    const [was, got, wanted] = [before, after, expected].map((tree) => linesOf(tree.get(path)))
    return (
      got!.length > was!.length &&
      got!.length < wanted!.length &&
      got!.every((one) => wanted!.includes(one))
    )
  }
  // An earlier job of a chain may have changed the content.
  const lacksOnlyMode = (path: string): boolean => {
    const [was, got, wanted] = [before, after, expected].map((tree) => tree.get(path))
    if (was?.kind !== 'file' || got?.kind !== 'file' || wanted?.kind !== 'file') return false
    return got.content === wanted.content && got.mode === was.mode
  }
  // The file stays until an entry of the directory that replaces it returns.
  const awaitsEntries = (path: string): boolean =>
    [before, after].every((tree) => tree.get(path)?.kind === 'file') &&
    rest.some((one) => dirname(one) === path)
  const unapplied = rest.filter(
    (path) =>
      isSame(before.get(path), after.get(path)) ||
      isPartlyAppended(path) ||
      lacksOnlyMode(path) ||
      awaitsEntries(path),
  )
  const topmost = unapplied.filter((path) => !unapplied.includes(dirname(path)))
  return topmost.length > counted ? rest : rest.filter((path) => !unapplied.includes(path))
}

/** Returns the lines of `gridnode status`, and the notes that it shortens or refers to. */
export function statusLines(status: string, notes: readonly string[]): readonly string[] {
  const text = status.replaceAll(/\s+/g, ' ')
  if (text.includes('see the error files')) return notes
  const isShown = (note: string): boolean =>
    text.includes(note.replace(/^gridnode: .*?: /, '').slice(0, 200))
  return [...status.split('\n'), ...notes.filter(isShown)]
}

function linesOf(entry: Entry | undefined): string[] {
  return entry?.kind === 'file' ? entry.content.split('\n').filter(Boolean) : []
}

/** Returns the number of unapplied changes that a message reports without their names. */
function unnamedCount(note: string): number {
  return Number(/ (\d+) more\b/.exec(note)?.[1] ?? 0)
}

/** A message may replace or escape the characters that cannot be printed. */
export function names(
  note: string,
  { home, path }: { readonly home: string; readonly path: string },
  shown = (spelling: string): string => spelling,
): boolean {
  const absolute = join(jobDirectory(home), path)
  // The root of a job's tree may be a parent of its directory.
  const inTree = [home, dirname(jobDirectory(home))].map((root) => relative(root, absolute) || path)
  const spellings = [path, ...inTree, absolute, absolute.replace(home, '~')].map((one) =>
    shown(one).replaceAll(/[^\w/]/g, (character) =>
      /[ -[\]-~]/.test(character) ? `\\${character}` : '.{1,6}',
    ),
  )
  return new RegExp(`[ '"](${spellings.join('|')})/?($|[ ,;:'")])`).test(note)
}
