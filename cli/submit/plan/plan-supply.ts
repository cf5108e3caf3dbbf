// [SUPPLY-1] Derives from a job's script and options which of its files are named, and so must be selected.

import { basename, dirname } from 'node:path'
import { mayAccess } from '../../../node/system/access.ts'
import { ancestorsOf, isInside } from '../../../protocol/rules/jobs/roots.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { Scan } from '../../../protocol/scripts/shell/scan-result.ts'
import { ownUmask } from '../../base/file-modes.ts'
import { isOwn, resolveLinks, statusOf, withDirectoriesAbove } from '../local-paths.ts'
import { usedPath, type UsedPath } from '../share/path-uses.ts'
import { hasContent, readableEntries } from '../share/select-files.ts'
import type { Draft, Obstacle, PlanRequest } from '../share/share-draft.ts'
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
    const isPrivate = supply.isRestricted(path) || supply.privacyOf(path) !== undefined
    const isSetting = software.settings?.some((one) => resolveLinks(one).real === path)
    // A pattern or a link does not name a file itself, and a public file does not name its private neighbors.
    const isBeside = used.beside !== undefined && !isPrivateOrAbsent(draft, used.beside)
    const isMatch = certainty === 'matched' || (used.isMatch && isPrivate && !isSpelled(scan, path))
    if (isSetting || (certainty !== 'linked' && !isMatch && !isBeside)) supply.named.add(path)
    // The job may only test for a private file, and one that it replaces or removes needs no content.
    const isRead = uses.has('read') || uses.has('run') || uses.has('search') || used.mayBeRead
    const mayWait = supply.hasRecord && (!isRead || (isPrivate && !uses.has('run')))
    if (!mayWait) supply.expected.add(path)
    return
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

/** A link that the job does not name offers nothing of a private directory, except of the user's topmost one. */
export function isBehindPrivate({ supply }: Draft, { path, isIncidental }: UsedPath): boolean {
  if (!supply || !isIncidental) return false
  const own = ancestorsOf(path).find((one) => dirname(one) !== '/' && isOwn(statusOf(one)))
  return own !== undefined && supply.privacyOf(dirname(path), own) === 'restricted'
}

function isSpelled({ scripts }: Scan, path: string): boolean {
  const name = new RegExp(`(?<![\\w.-])${RegExp.escape(basename(path))}(?![\\w.*?-])`)
  return scripts.some(({ lines }) => lines.some(({ text }) => name.test(text)))
}

function isPrivateOrAbsent({ supply }: Draft, path: string): boolean {
  return !statusOf(path) || supply!.isRestricted(path)
}

/** Nothing would notice that a job without a record lacks a file, so its owner must choose them. */
export function undeclaredObstacle(draft: Draft): Obstacle | undefined {
  const { supply, sends, top, rules, hasDeclaredInputs } = draft
  if (sends !== 'directory' || supply?.hasRecord !== false || top === rules.home) return undefined
  if (hasDeclaredInputs || supply.isNamed(top)) return undefined
  if (mayAccess(top, 'read') && readableEntries(top, 1).length === 0) return undefined
  return {
    text: 'it is not checked, and does not say which files of its directory it needs',
    advice: "list them with '#GRID --in', or send all but the private ones with '#GRID --share .'",
    cause: { code: 'unsent_file' },
  }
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
