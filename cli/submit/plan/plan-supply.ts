// [SUPPLY-1] Derives from a job's script and options which of its files are named, and so must be selected.

import { dirname } from 'node:path'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { Scan } from '../../../protocol/scripts/shell/scan-result.ts'
import { ownUmask } from '../../base/file-modes.ts'
import { resolveLinks, statusOf, withDirectoriesAbove } from '../local-paths.ts'
import { usedPath, type UsedPath } from '../share/path-uses.ts'
import { hasContent } from '../share/select-files.ts'
import type { Draft, PlanRequest } from '../share/share-draft.ts'
import { repositoryAbove, type Supply } from '../share/supply.ts'

interface Job extends Pick<PlanRequest, 'sends' | 'handling'> {
  readonly directory: string
  readonly options: JobOptions
  readonly declared: readonly string[]
  readonly isUnchecked?: boolean
}

/** @param listed all entries of `--share` */
export function supplyOf(
  { directory, sends, options, handling, declared, isUnchecked }: Job,
  { scan, top, home }: { readonly scan: Scan; readonly top: string; readonly home: string },
  listed: PlanRequest['listed'],
): Supply {
  // Of any other directory of `--share`, a job gets only the files that it names.
  const isWhole = ({ path, isReadOnly }: PlanRequest['listed'][number]): boolean =>
    isReadOnly ||
    !statusOf(path)?.isDirectory() ||
    repositoryAbove(path) !== undefined ||
    (sends === 'directory' && isInside(path, top))
  const entries = [
    ...declared.map((path) => resolveLinks(path).real),
    ...listed.filter(isWhole).map(({ path }) => path),
  ].filter((path) => !isInside(home, path))
  const umask = options.facts?.process?.umask
  return {
    named: [...withDirectoriesAbove([directory])].filter((path) => isInside(path, top)),
    // A user who shares the job's whole directory has not chosen its private entries.
    declared: entries.filter((path) => !isInside(directory, path)),
    expected: entries.filter((path) => isInside(directory, path) && isInside(path, top)),
    umask: umask === undefined ? ownUmask() : Number.parseInt(umask, 8),
    runsGit: scan.commands.some(
      ({ words: [name, verb = ''] }) => name === 'git' && !/^(init|--version)$/.test(verb),
    ),
    hasRecord: handling.unchecked === undefined && !isUnchecked,
  }
}

/** Returns the declared paths that no other rule would select. Unlike a named input, one may be left out. */
export function declaredPaths({ supply, top, listed }: Draft): UsedPath[] {
  return [...(supply?.declared ?? [])]
    .filter((path) => isInside(path, top) || repositoryAbove(path) !== undefined)
    .filter((path) => !listed.some((one) => one.isReadOnly && one.path === path))
    .map((path) => usedPath(path, 'read', 'suggested'))
}

/** @param isStorage whether naming a directory says nothing about the files that are read */
export function nameUsed(draft: Draft, used: UsedPath, isStorage: (path: string) => boolean): void {
  const { supply, scan, top, software } = draft
  const { path, uses, certainty, isIncidental, isWorkTree } = used
  if (!supply || isIncidental || isWorkTree || (uses.size === 1 && uses.has('parent'))) return
  // A step lists its inputs, so a pattern of its workflow matches the files of other steps.
  if (certainty === 'matched' && scan.declaresInputs && supply.hasRecord) return
  if (used.isListed && supply.hasRecord) return
  const status = statusOf(path)
  if (status && !status.isDirectory()) {
    if (certainty !== 'linked' || software.settings?.some((one) => resolveLinks(one).real === path))
      supply.named.add(path)
    return void supply.expected.add(path)
  }
  if (repositoryAbove(path) !== undefined) return
  const isInput = uses.has('read') && !uses.has('write')
  if (certainty === 'named' && (status || isInput)) supply.named.add(path)
  // Without a record, a directory that the job only might read cannot be offered.
  const isExpected = supply.hasRecord
    ? isInput && (certainty === 'named' || certainty === 'linked')
    : uses.has('read') || uses.has('run') || uses.has('search')
  if (isExpected && !isInside(top, path) && !isStorage(path)) supply.expected.add(path)
}

/** Without a record, git would not get the files that it opens. */
export function lacksHistory({ supply }: Draft, path: string): boolean {
  return supply?.hasRecord === false && supply.runsGit && supply.privacyOf(path) === 'repository'
}

/** A path below a directory that was added whole is missing only if it is private, or `.gridnoderesults` lists it. */
export function isSelected(
  draft: Draft,
  path: string,
  status: ReturnType<typeof statusOf>,
): boolean {
  const { rules, supply, selection, top } = draft
  // The walk has not entered the directories above it, or has not known that it is named.
  if (status && supply && (supply.named.has(path) || supply.declared.has(path))) {
    const root = isInside(path, top) ? top : '/'
    if (status.isFile() ? !hasContent(selection, path) : supply.privacyOf(dirname(path), root))
      return false
  }
  return !rules.isResult(path, status?.isDirectory()) && !path.startsWith(`${rules.home}/.`)
}

/** `submit` sends what the job may read, even if it also writes it. */
export function isWanted({ sends, supply }: Draft, used: UsedPath): boolean {
  const { path, uses, certainty, mayBeRead } = used
  if (supply?.declared.has(path)) return true
  const isDirectory = statusOf(path)?.isDirectory() ?? false
  const isOnlyWritten = uses.has('write') && !uses.has('read') && !mayBeRead
  if (sends === 'named') return isDirectory || !isOnlyWritten
  return !isDirectory && certainty === 'named' && !isOnlyWritten
}
