// [SUPPLY-1] Decides when a host gets a file: before the start, when a task opens it, or never.
//
// Invariant: only the script and its owner's options make a private file leave. A host's record can
// add to `expected`, which changes only when a file is sent.

import type { BigIntStats } from 'node:fs'
import { dirname } from 'node:path'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import { changesOfDefaultAcl } from '../../base/file-modes.ts'
import { isOwn, statusOf } from '../local-paths.ts'

/** All paths are real. */
export interface Supply<Paths = readonly string[]> {
  /** The script names these. The entries of such a directory may still be private. */
  readonly named: Paths
  /** The entries of `--in` and `--share`. Below them, only a repository is private. */
  readonly declared: Paths
  /** The files at and below these are sent before the start, unless they are private. */
  readonly expected: Paths
  readonly umask: number
  readonly runsGit: boolean
  /** A job without a record gets no stubs, because nothing would notice their use. */
  readonly hasRecord: boolean
}

/** `work_tree`: only git would read it. `large`: the home would have to read it in order to offer it. */
export type Privacy = 'restricted' | 'repository' | 'work_tree' | 'large'

export interface SupplyRule extends Supply<Set<string>> {
  /** @param root outside the job's directory, this directory and those above it do not count */
  privacyOf(path: string, root?: string, status?: BigIntStats): Privacy | undefined
  /** Whether its own permissions would make an entry private, if it were not named. */
  isRestricted(path: string): boolean
  /** Whether a host gets a file that is not private before the start. */
  isNamed(path: string): boolean
}

export const privacyTexts: Readonly<Record<Privacy, string>> = {
  restricted: 'its permissions make it private',
  repository: 'it is version history',
  work_tree: "it is outside the job's directory",
  large: 'it is too large',
}

const repositories = /^.*?\/\.(git|hg|svn)(?=\/|$)/
/** The index of a pack and the commit graph have only hashes, and `git rev-parse --short` reads the former. */
const packs = /\/objects\/pack\/(?![^/]*\.(idx|rev|keep)$|multi-pack-index$)[^/]+$/
const readBits = 0o044

/** Returns the repository that is or contains a path. */
export function repositoryAbove(path: string): string | undefined {
  return repositories.exec(path)?.[0]
}

/** @param top the directory that is sent with the job */
export function openSupply(supply: Supply, top: string): SupplyRule {
  const { umask, runsGit, hasRecord } = supply
  const [named, declared] = [new Set(supply.named), new Set(supply.declared)]
  const expected = new Set(supply.expected)
  const [acls, known] = [new Map<string, number>(), new Map<string, boolean>()]
  const isRestricted = (path: string, status = statusOf(path) as Status | undefined): boolean => {
    if (!status) return false
    const mode = Number(status.mode)
    if (!isOwn(status)) return (mode & 0o004) === 0
    const removed = readBits & ~umask & ~mode
    const leftBy = (parent: string): number => changesOfDefaultAcl([parent]).get(parent) ?? 0o777
    return removed !== 0 && (removed & acls.getOrInsertComputed(dirname(path), leftBy)) !== 0
  }
  // Loose objects are history too, so a directory does not stand for its repository.
  const isDeclared = (path: string): boolean => isAtOrBelow(path, declared, repositoryAbove(path))
  const isHistory = (path: string): boolean => {
    const repository = repositoryAbove(path)
    if (repository === undefined || named.has(path)) return false
    return !runsGit || !hasRecord || !repository.endsWith('git') || packs.test(path)
  }
  return {
    ...supply,
    named,
    declared,
    expected,
    isRestricted,
    privacyOf(path, root = dirname(path), status) {
      if (isDeclared(path)) return undefined
      if (isHistory(path)) return 'repository'
      const end = isInside(path, top) ? top : root
      for (let at = path; at.length > end.length && !named.has(at); at = dirname(at)) {
        if (isInside(top, at)) break
        const isFile = at === path && status !== undefined
        if (isFile ? isRestricted(at, status) : known.getOrInsertComputed(at, isRestricted))
          return 'restricted'
      }
      return undefined
    },
    isNamed: (path) =>
      isDeclared(path) ||
      (repositoryAbove(path) === undefined ? isAtOrBelow(path, expected) : expected.has(path)),
  }
}

type Status = Readonly<Record<'mode' | 'uid', number | bigint>>

export function storedSupply({ named, declared, expected, ...rule }: SupplyRule): Supply {
  const { umask, runsGit, hasRecord } = rule
  const paths = { named: [...named], declared: [...declared], expected: [...expected] }
  return { ...paths, umask, runsGit, hasRecord }
}

/** @param last the directories above this one do not count */
export function isAtOrBelow(path: string, paths: ReadonlySet<string>, last = '/'): boolean {
  if (paths.size === 0) return false
  return paths.has(path) || (path !== last && isAtOrBelow(dirname(path), paths, last))
}
