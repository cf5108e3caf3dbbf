// Decides which differences the owner has been notified of. A message counts only for the paths that
// it names, so that an unrelated message excuses nothing.

import { dirname, join } from 'node:path'
import type { Observed } from './through-gridnode.ts'
import { isAtOrBelow, isSame, jobDirectory, type Tree } from './tree.ts'

/** Returns those of the differing paths that the jobs' output files do not report. */
export function unreported(
  { home, output, before, after }: Pick<Observed, 'home' | 'output' | 'before' | 'after'>,
  expected: Tree,
  differing: readonly string[],
): string[] {
  const notes = output.split('\n').filter((line) => line.startsWith('gridnode: '))
  const created = [...expected.keys()].filter((path) => !before.has(path) && differing.some((one) => isAtOrBelow(one, path)))
  const named = [...differing, ...created].filter((path) => notes.some((note) => names(note, { home, path })))
  const isOnlyParent = (path: string): boolean => !after.has(path) || !expected.has(path)
  const rest = differing.filter(
    (path) =>
      !named.some(
        (one) => isAtOrBelow(path, one) || (isOnlyParent(path) && isAtOrBelow(one, path)),
      ),
  )
  // A shortened list accounts for as many unapplied changes as it counts.
  const counted = notes.reduce((sum, note) => sum + Number(/ (\d+) more\b/.exec(note)?.[1] ?? 0), 0)
  const unapplied = rest.filter((path) => isSame(before.get(path), after.get(path)))
  const topmost = unapplied.filter((path) => !unapplied.includes(dirname(path)))
  return topmost.length > counted ? rest : rest.filter((path) => !unapplied.includes(path))
}

/** Returns whether the output of `gridnode status` shows that results differ. */
export function statusWarns(status: string): boolean {
  return /conflict|not (returned|applied|copied)|exceed/.test(status)
}

/** A message may replace or escape the characters that cannot be printed. */
function names(
  note: string,
  { home, path }: { readonly home: string; readonly path: string },
): boolean {
  const absolute = join(jobDirectory(home), path)
  const spellings = [path, absolute, absolute.replace(home, '~')].map((one) =>
    one.replaceAll(/[^\w/]/g, (character) =>
      /[ -[\]-~]/.test(character) ? `\\${character}` : '.{1,6}',
    ),
  )
  return new RegExp(`[ '"](${spellings.join('|')})/?($|[ ,;:'")])`).test(note)
}
