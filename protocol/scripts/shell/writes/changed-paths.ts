// Determines from the writes of a job whether it changes, renames or removes an existing path.

import { ancestorsOf } from '../../../rules/jobs/roots.ts'
import { fixedDirectoryOf } from '../report-paths.ts'
import type { ScannedWrite } from '../scan-result.ts'
import { compilePattern, isFixed, matches, unique, type Pattern } from '../values.ts'

/** Bounds the cost of a query, because a job may use many paths of one directory. */
const patternsPerDirectoryMax = 64

/** Returns a predicate on absolute paths, whose symbolic links must be spelled as in the script. */
export function changedBy(writes: readonly ScannedWrite[]): (path: string) => boolean {
  const isWritten = matcherOf(writes)
  const isReplaced = matcherOf(writes.filter(({ mode }) => mode === 'replace'))
  return (path) => isWritten(path) || ancestorsOf(path).some(isReplaced)
}

function matcherOf(writes: readonly ScannedWrite[]): (path: string) => boolean {
  const fixed = new Set<string>()
  const patterns = new Map<string, (readonly Pattern[])[]>()
  for (const { path } of writes) {
    if (isFixed(path)) fixed.add(path)
    else if (!path.includes(unique)) {
      const { directory } = fixedDirectoryOf(path)
      const known = patterns.get(directory) ?? []
      if (known.length < patternsPerDirectoryMax) known.push(path.split('/').map(compilePattern))
      patterns.set(directory, known)
    }
  }
  return (path) => {
    const names = path.split('/')
    const isMatch = (pattern: readonly Pattern[]): boolean =>
      pattern.length === names.length &&
      names.findLastIndex((name, at) => !matches(pattern[at]!, name)) < 0
    return fixed.has(path) || ancestorsOf(path).some((one) => patterns.get(one)?.some(isMatch))
  }
}
