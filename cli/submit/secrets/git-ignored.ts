// Finds the files of a job that match the user's `.gitignore` files. They are sent, because most
// are input data, but the user is notified, because some are private.

import { basename, dirname, join, relative } from 'node:path'
import ignore, { type Ignore } from 'ignore'
import { attempt } from '../local-paths.ts'
import { directoriesFrom, exists, textOf } from '../software/file-lookup.ts'

interface PatternFile {
  readonly directory: string
  readonly matcher: Ignore
  /** Matches every name that a pattern may match, and is many times faster than `matcher`. */
  readonly candidates: RegExp
}

const namedMax = 20
/** After this many matches, only directories are checked. */
const filesMax = 200

/** Nearly every project has these caches and logs, and a constant notice would not be read. */
const routineNames =
  /^(\.git|__pycache__|\.(\w+_cache|ipynb_checkpoints|snakemake|nextflow.*|DS_Store)|slurm-[\d_]+\.out)$|\.(pyc|egg-info|[oe]\d+)$/

/**
 * Returns the outermost ignored files, and directories with a final slash. If a root is itself
 * ignored, the user has chosen it, and only the pattern files inside it apply.
 *
 * @param files absolute paths, of which those below one of the directories `roots` are checked
 */
export function gitIgnored(roots: readonly string[], files: Iterable<string>): string[] {
  const all = new Set(roots)
  const directories = Map.groupBy(files, (path) => path.slice(0, path.lastIndexOf('/')) || '/')
  const byRoot = Map.groupBy(directories, ([path]) =>
    directoriesFrom(path).findLast((one) => all.has(one)),
  )
  return [...byRoot].flatMap(([root, listed]) => (root ? ignoredBelow(root, new Map(listed)) : []))
}

function ignoredBelow(root: string, filesByDirectory: ReadonlyMap<string, string[]>): string[] {
  const top = directoriesFrom(root).find((one) => exists(join(one, '.git'))) ?? root
  const found: string[] = []
  /** The pattern files that apply, nearest first; undefined for a directory that is skipped. */
  const chains = new Map<string, readonly PatternFile[] | undefined>([
    [top, [...readPatterns(top), ...readPatterns(top, '.git/info/exclude')]],
  ])
  const chainOf = (directory: string): readonly PatternFile[] | undefined => {
    if (!chains.has(directory)) {
      const above = chainOf(dirname(directory))
      const isEntered =
        above && !routineNames.test(basename(directory)) && !report(above, directory, '/')
      chains.set(directory, isEntered ? [...readPatterns(directory), ...above] : undefined)
    }
    return chains.get(directory)
  }
  const report = (chain: readonly PatternFile[], path: string, slash = ''): boolean =>
    isIgnored(chain, path, slash) && found.push(path + slash) > 0
  if (!chainOf(root)) chains.set(root, readPatterns(root))
  for (const [directory, files] of filesByDirectory) {
    const chain = chainOf(directory)
    if (!chain?.length) continue
    for (const path of files) if (found.length < filesMax) report(chain, path)
  }
  return found.filter((path) => !chains.has(path) && path.length > root.length + 1).toSorted()
}

/** Directories come first, so that many matches of one pattern do not hide them. */
export function gitIgnoredText(names: readonly string[]): string {
  const sorted = names.toSorted((a, b) => Number(b.endsWith('/')) - Number(a.endsWith('/')))
  const more = names.length > namedMax ? ' and more' : ''
  return `ignored by git, but sent with the job: ${sorted.slice(0, namedMax).join(', ')}${more}`
}

function isIgnored(chain: readonly PatternFile[], path: string, slash: string): boolean {
  const name = path.slice(path.lastIndexOf('/') + 1)
  for (const { directory, matcher, candidates } of chain) {
    if (!candidates.test(name) || routineNames.test(name)) continue
    const result = attempt(() => matcher.test(relative(directory, path) + slash))
    if (result?.ignored || result?.unignored) return result.ignored
  }
  return false
}

function readPatterns(directory: string, name = '.gitignore'): PatternFile[] {
  const lines = textOf(join(directory, name), 256 * 1024)
    .split(/\r?\n/)
    .filter((line) => line.trim() !== '' && !line.startsWith('#'))
  if (lines.length === 0) return []
  const matcher = ignore({ ignoreCase: false, allowRelativePaths: true }).add(lines)
  return [{ directory, matcher, candidates: new RegExp(lines.map(nameExpression).join('|'), 's') }]
}

/** Converts the longest part of the pattern's last name that has no `*`. */
function nameExpression(pattern: string): string {
  if (/\\|\[[!^]?\]|\[:|\[[^\]]*\//.test(pattern)) return ''
  const name = basename(pattern.replace(/^\ufeff?!?/, '').trimEnd()).replaceAll(/\[[^\]]*\]/g, '?')
  const escaped = name.replaceAll(/[.+^$(){}|[\]]/g, '\\$&').replaceAll('?', '.')
  return `^${escaped}$`.split('*').toSorted((a, b) => b.length - a.length)[0]!
}
