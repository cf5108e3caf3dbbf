// Combines everything that a job does with a path, by its real path, and finds the files that
// programs open beside a named one.

import { basename, dirname } from 'node:path'
import { mayAccess } from '../../../node/system/access.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import type {
  NamedPath,
  Origin,
  PathUse,
  ScannedWrite,
} from '../../../protocol/scripts/shell/scan-result.ts'
import { changedBy } from '../../../protocol/scripts/shell/writes/changed-paths.ts'
import { isLink, resolveLinks, type PassedLink } from '../local-paths.ts'
import { readableEntries } from './select-files.ts'

/**
 * How likely the job is to need a path: it names the path, a literal or an index suggests it, it is
 * one of the matches of a pattern, or only a symbolic link leads to it.
 */
const certainties = ['named', 'suggested', 'matched', 'linked'] as const
type Certainty = (typeof certainties)[number]

export interface UsedPath {
  /** The real path. */
  readonly path: string
  readonly uses: Set<PathUse>
  readonly links: PassedLink[]
  readonly origin: Origin | undefined
  certainty: Certainty
  /** The job changes or removes the path, even if it only names it as an input. */
  isChanged?: boolean
  /** See `NamedPath`. */
  mayBeRead?: boolean
  isListed?: boolean
  isMatch?: boolean
  /** The file or prefix to which it may belong, as an index does. */
  readonly beside?: string
  /** [SUPPLY-1] Only a link that the job does not name leads to it. */
  readonly isIncidental?: boolean
  /** [SUPPLY-1] It is the work tree of a repository, and only git would read it. */
  readonly isWorkTree?: boolean
}

const indexSuffix = /^\.(bai|crai|csi|tbi|fai|idx|dict|shx|dbf|prj|cpg|hdr|bim|fam)$/
const siblingsExaminedMax = 50_000

/** Returns the paths in the order of their certainty. */
export function usedPaths(
  named: readonly NamedPath[],
  writes: readonly ScannedWrite[],
): UsedPath[] {
  const lineOf = ({ file, line }: Origin): string => `${line} ${file}`
  const parents = Map.groupBy(
    named.filter(({ use }) => use === 'parent'),
    lineOf,
  )
  const all = new Map<string, UsedPath>()
  const isChanged = changedBy(writes)
  const linkDirectories: UsedPath[] = []
  for (const one of named) {
    const isMatch = (): boolean =>
      parents.get(lineOf(one))?.some(({ path }) => path !== one.path && isInside(one.path, path)) ??
      false
    const certainty = !one.isGuess ? 'named' : isMatch() ? 'matched' : 'suggested'
    const used = usedPath(one.path, one.use, certainty, one)
    const known = all.get(used.path)
    if (!known) all.set(used.path, used)
    else {
      known.uses.add(one.use)
      known.links.push(...used.links)
      if (rankOf(used) < rankOf(known) && one.use !== 'parent') known.certainty = certainty
    }
    if (one.use !== 'parent') (known ?? used).isListed = !!one.isListed && known?.isListed !== false
    if (one.isMatch || one.isListed) (known ?? used).isMatch = true
    if (one.mayBeRead) (known ?? used).mayBeRead = true
    if (!isChanged(one.path)) continue
    ;(known ?? used).isChanged = true
    // Replacing or removing a link changes its own directory, and not that of its target.
    if (used.links.length > 0 && isLink(one.path) && mayAccess(dirname(one.path), 'write'))
      linkDirectories.push(usedPath(dirname(one.path), 'parent', certainty, one))
  }
  return [...all.values(), ...linkDirectories].toSorted((a, b) => rankOf(a) - rankOf(b))
}

export function usedPath(
  path: string,
  use: PathUse,
  certainty: Certainty,
  origin?: Origin,
): UsedPath {
  const { real, links } = resolveLinks(path)
  return { path: real, uses: new Set([use]), links: [...links], origin, certainty }
}

function rankOf({ certainty }: UsedPath): number {
  return certainties.indexOf(certainty)
}

/**
 * Returns a function that lists the files which belong to a path: `ref.fa.fai` and `ref.dict` to
 * `ref.fa`, and `genome.1.bt2` to the prefix `genome`.
 */
export function openSiblings(): (path: string) => readonly string[] {
  const byDirectory = new Map<string, Map<string, string[]>>()
  const stemOf = (name: string): string => name.split('.', 1)[0]!
  return (path) => {
    const [directory, name] = [dirname(path), basename(path)]
    if (stemOf(name) === '') return []
    if (!byDirectory.has(directory)) {
      const entries = readableEntries(directory, siblingsExaminedMax).filter(
        (one) => !one.isDirectory(),
      )
      byDirectory.set(
        directory,
        Map.groupBy(
          entries.map((one) => one.name),
          stemOf,
        ),
      )
    }
    const stem = name.replace(/\.[^.]+(\.gz)?$/, '')
    return (byDirectory.get(directory)!.get(stemOf(name)) ?? [])
      .filter(
        (one) =>
          one.startsWith(`${name}.`) ||
          (one !== name && one.startsWith(stem) && indexSuffix.test(one.slice(stem.length))),
      )
      .filter((one) => !/\.gridnode-\d+(-\d+)?$/.test(one))
      .map((one) => `${directory}/${one}`)
  }
}
