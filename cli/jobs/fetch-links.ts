// Selects and creates the symbolic links among a job's results.
//
// Invariant: whatever a host has returned, no link leads out of the directory, and no result is
// written through a link that `fetch` can have created, except with `--force`.

import { existsSync, mkdirSync, readlinkSync, realpathSync, rmSync, symlinkSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { ignoring } from '../../node/system/failure.ts'
import type { ResultFile } from '../../protocol/api/jobs.ts'
import { isBelowLink } from '../../protocol/rules/jobs/file-attributes.ts'
import { isInside } from '../../protocol/rules/jobs/roots.ts'

export interface Result extends ResultFile {
  /** The text of a symbolic link; '' if an older home has not sent it. */
  readonly link?: string
}

/** Adds an entry for each link. The files at and below a link are copies of its target. */
export function withLinks(listed: readonly ResultFile[]): Result[] {
  const links = listed.flatMap(
    ({ links, omittedLinks = [] }) => links ?? omittedLinks.map((path) => ({ path, target: '' })),
  )
  return [
    ...listed,
    ...links.map(({ path, target }) => ({ path, link: target, sizeBytes: 0, executable: false })),
  ]
}

/** `..` must not follow a name, which could itself be a link. */
function staysInside(path: string, text: string): boolean {
  const names = text.split('/').filter((name) => name !== '' && name !== '.')
  const ups = names.lastIndexOf('..') + 1
  const isPlain = names.slice(0, ups).every((name) => name === '..')
  return /^[^/\0][^\0]*$/.test(text) && isPlain && ups < path.split('/').length
}

/** Checks whether `path` is a link of the kind that `fetch` creates. */
export function isInnerLink(directory: string, path: string): boolean {
  return staysInside(path, linkText(join(directory, path)))
}

/**
 * Keeps either a link or its copies. The copies remain if the link is unsafe, or if they are the only
 * form in which its target is downloaded. An omitted link has neither.
 */
export function chooseLinks(
  results: readonly Result[],
  { directory, force }: { readonly directory: string; readonly force: boolean },
): { readonly kept: readonly Result[]; readonly omitted: readonly Result[] } {
  const files = results.filter(({ link }) => link === undefined)
  const all = new Map(results.flatMap((one) => (one.link === undefined ? [] : [[one.path, one]])))
  if (all.size === 0) return { kept: results, omitted: [] }
  const outermost = (path: string): string =>
    isBelowLink(path, all) ? outermost(dirname(path)) : path
  const copies = Map.groupBy(files, ({ path }) => outermost(path))
  const top = realPathOf(directory)
  // A result whose name is in use may be saved under another one.
  const getsItsName = (one: Result) =>
    force ||
    (realPathOf(join(top, one.path)) === join(top, one.path) &&
      (one.directory || !existsSync(join(top, one.path))))
  const originals = new Set(files.filter(getsItsName).map(({ path }) => path))
  const chosen = new Map<string, Result>()
  const omitted: Result[] = []
  for (const [path, result] of all) {
    const [parent, target] = [join(top, dirname(path)), join(dirname(path), result.link!)]
    const isSafe =
      staysInside(path, result.link!) &&
      !isBelowLink(path, all) &&
      realPathOf(parent) === parent &&
      isInside(realPathOf(join(top, target)), top)
    const own = copies.get(outermost(path))
    const isRedundant = (copy: Result) => originals.has(join(target, copy.path.slice(path.length)))
    if (isSafe && (own ?? []).every(isRedundant)) chosen.set(path, result)
    else if (!own) omitted.push(result)
  }
  // A link takes the place of its first copy, which has the modes of their common parents.
  const kept = files.flatMap((file) => {
    const link = chosen.get(outermost(file.path))
    if (!link || copies.get(link.path)![0] !== file) return link ? [] : file
    const depth = file.path.slice(link.path.length).split('/').length - 1
    return { ...link, parentModes: file.parentModes?.slice(0, -depth || undefined) ?? [] }
  })
  kept.push(...chosen.values().filter(({ path }) => !copies.has(path)))
  const isNew = ({ path, link }: Result) => !link || linkText(join(top, path)) !== link
  return { kept: kept.filter(isNew), omitted }
}

/** Returns '' for anything but a link. */
function linkText(path: string): string {
  try {
    return readlinkSync(path)
  } catch (error) {
    return ignoring('EINVAL', 'ENOENT', 'ENOTDIR', 'ELOOP', 'ENAMETOOLONG')(error) ?? ''
  }
}

/** Resolves the links in the part of the path that exists. */
function realPathOf(path: string): string {
  if (existsSync(path)) return realpathSync(path)
  return join(realPathOf(dirname(path)), path.slice(dirname(path).length))
}

/** Call it after all files are written. */
export function createLinks(
  directory: string,
  links: readonly (Result & { readonly target: string; readonly replaces?: boolean })[],
): void {
  // All parents come first: where case is ignored, a link could otherwise become one.
  for (const { target } of links) mkdirSync(dirname(join(directory, target)), { recursive: true })
  for (const { target, link, replaces } of links) {
    if (replaces) rmSync(join(directory, target), { force: true })
    symlinkSync(link!, join(directory, target))
  }
}
