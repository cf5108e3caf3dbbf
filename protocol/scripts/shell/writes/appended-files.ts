// [INHERIT-7] Decides from the writes of a job which files it only appends to.

import {
  anyNumber,
  anyText,
  matchesPattern,
  type StatedRedirection,
} from '../../../rules/jobs/redirections.ts'
import type { Scan, ScannedWrite } from '../scan-result.ts'
import { compilePattern, digits, isFixed, matches, unique, unknown } from '../values.ts'

interface Write extends ScannedWrite {
  readonly names: readonly string[]
}

const comparedCharactersMax = 1_000_000
const exactMatchStepsMax = 2_048
const marks = /\uFDD5[^\]]{0,64}\]|[\uFDD0-\uFDD5]/g

/**
 * Returns groups of statements, the most useful first. Each group is true without the others.
 *
 * @param treePathsOf returns the paths that an absolute path may have in the job's tree
 */
export function statedRedirections(
  { writes, isTruncated }: Scan,
  treePathsOf: (path: string) => readonly string[],
): readonly (readonly StatedRedirection[])[] {
  // The rest of the script may rewrite any file.
  if (isTruncated) return []
  const all = writes
    .toSorted((a, b) => a.alternatives - b.alternatives)
    .flatMap((write) =>
      treePathsOf(write.path).map((path): Write => {
        const names = path === '' ? [] : path.split('/').map(withJobNumbers)
        return { ...write, path, names }
      }),
    )
  const others = all.filter(({ mode }) => mode !== 'append')
  const characters = others.reduce((sum, { path }) => sum + path.length + 16, 1)
  const appends = all
    .filter(({ mode, names }) => mode === 'append' && !isVague(names.at(-1) ?? unknown))
    .slice(0, Math.ceil(comparedCharactersMax / characters))
  return appends.map((append) => statementsOn(append, others))
}

function statementsOn({ path, names }: Write, others: readonly Write[]): StatedRedirection[] {
  const exceptions = others
    .filter((other) => other.mode === 'replace' || other.names.length === names.length)
    .filter((other) => other.names.every((name, at) => mayBeSame(name, names[at])))
    .map((other) =>
      stated(
        other.mode === 'header' && other.path === path ? 'header' : 'overwrite',
        names.map((name, at) => (isFixed(name) ? name : (other.names[at] ?? name))),
      ),
    )
  return [...exceptions, stated('append', names)]
}

function stated(mode: StatedRedirection['mode'], names: readonly string[]): StatedRedirection {
  return { mode, pattern: names.map(patternOf).join('/') }
}

function patternOf(name: string): string {
  return name.replaceAll(marks, (mark) => (mark === digits ? anyNumber : anyText))
}

/** At most the extension is known, so the name is no evidence about any particular file. */
function isVague(name: string): boolean {
  return /^[\uFDD0\uFDD2][\uFDD0-\uFDD2_-]*(\.|$)/.test(name)
}

/** A name such as `$SLURM_ARRAY_JOB_ID.csv` must not match every table. */
function withJobNumbers(name: string): string {
  return isVague(name) ? name.replaceAll(unique, digits) : name
}

function mayBeSame(other: string, appended: string | undefined): boolean {
  if (other === appended) return true
  if (appended === undefined) return false
  if (isFixed(other)) return !isFixed(appended) && matchesPattern(patternOf(appended), other)
  if (isVague(other) && !appended.includes(unknown)) return false
  if (isFixed(appended)) {
    if (!matchesPattern(patternOf(other), appended)) return false
    if (other.length * appended.length > exactMatchStepsMax) return true
    return matches(compilePattern(other.replaceAll(unique, unknown)), appended)
  }
  const [a, b] = [other.split(marks), appended.split(marks)]
  return (
    (a[0]!.startsWith(b[0]!) || b[0]!.startsWith(a[0]!)) &&
    (a.at(-1)!.endsWith(b.at(-1)!) || b.at(-1)!.endsWith(a.at(-1)!))
  )
}
