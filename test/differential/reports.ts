// Decides which differences the owner has been notified of. A message counts only for the paths that
// it names, so that an unrelated message excuses nothing.

import { join } from 'node:path'
import type { Observed } from './through-gridnode.ts'
import { isAtOrBelow, jobDirectory, type Tree } from './tree.ts'

/** Returns those of the differing paths that the jobs' output files do not report. */
export function unreported(
  { home, output, after }: Pick<Observed, 'home' | 'output' | 'before' | 'after'>,
  expected: Tree,
  differing: readonly string[],
): string[] {
  const notes = output.split('\n').filter((line) => line.startsWith('gridnode: '))
  const named = differing.filter((path) => notes.some((note) => names(note, { home, path })))
  const isOnlyParent = (path: string): boolean => !after.has(path) || !expected.has(path)
  return differing.filter(
    (path) => !named.some((one) => isAtOrBelow(path, one) || (isOnlyParent(path) && isAtOrBelow(one, path))),
  )
}

/** Returns whether the output of `gridnode status` shows that results differ. */
export function statusWarns(status: string): boolean {
  return /conflict|not (returned|applied|copied)|exceed/.test(status)
}

/** A message may replace or escape the characters that cannot be printed. */
function names(note: string, { home, path }: { readonly home: string; readonly path: string }): boolean {
  const absolute = join(jobDirectory(home), path)
  const spellings = [path, absolute, absolute.replace(home, '~')].map((one) =>
    one.replaceAll(/[^\w/]/g, (character) => (/[ -[\]-~]/.test(character) ? `\\${character}` : '.{1,6}')),
  )
  return new RegExp(`[ '"](${spellings.join('|')})/?($|[ ,;:'")])`).test(note)
}
