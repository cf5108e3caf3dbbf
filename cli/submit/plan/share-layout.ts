// Arranges the planned paths of a job into its directory and its roots [ROOT-1].
//
// A job whose files are all below one directory of the user gets that directory, and no roots, so
// that sites of every version can run it.

import { dirname } from 'node:path'
import { mayAccess } from '../../../node/system/access.ts'
import {
  ancestorsOf,
  directoriesMax,
  isInside,
  isMountPoint,
  type Roots,
} from '../../../protocol/rules/jobs/roots.ts'
import { resolveLinks, type PassedLink } from '../local-paths.ts'
import { linksOnTheWay } from '../share/link-texts.ts'
import type { ListedLayer } from '../share/list-layer.ts'
import { limitsOfRescan } from '../share/named-inputs.ts'
import { isUnder, type Draft } from '../share/share-draft.ts'
import type { Share } from '../share/share.ts'
import { storedSupply } from '../share/supply.ts'
import { commonDirectory } from './plan-share.ts'

export interface Arrangement {
  readonly share: Share
  /** Absent if the job needs no roots. The layers are added when they are packed. */
  readonly roots?: Omit<Roots, 'layers'>
  readonly layers: readonly ListedLayer[]
}

/** Reading and writing through this link both fail, and its target says why. */
const placeholderTarget = '/dev/null/not-sent-with-the-job'
const placeholdersMax = 5_000
/** A job has few links, and one such as `/apps` may lead to a hundred layers. */
const narrowedMax = 16

export function arrange(draft: Draft, { keepsLinks }: { keepsLinks: boolean }): Arrangement {
  const { top, rules, isConfined, software } = draft
  const { home } = rules
  const originals = outermost(draft.inPlace.map(({ path }) => path))
  const isKept = (path: string): boolean => !isUnder(path, originals)
  const layers = draft.layers.filter(({ path }) => isKept(path))
  const layerPaths = layers.map(({ path }) => path)
  const isFree = (path: string): boolean => isKept(path) && !isUnder(path, layerPaths)
  const writable = [...draft.writable].filter(isFree)
  const copied = [...writable, ...draft.foreign].filter(isFree)
  const passed = [...draft.passedLinks, ...(keepsLinks ? linksOnTheWay(draft.selection) : [])]
  const links = [...new Map(passed.map((link) => [link.path, link])).values()].filter(({ path }) =>
    isFree(path),
  )
  const common =
    draft.sends === 'directory'
      ? commonRoot(draft, copied)
      : copied.every((one) => isInside(one, top))
        ? top
        : undefined
  const isSingle =
    common !== undefined &&
    layers.length === 0 &&
    !originals.some((one) => isInside(one, common)) &&
    !draft.needsHome &&
    !software.needsShellSetup &&
    links.every(({ path }) => isInside(path, common))
  const root = isSingle || isConfined ? (common ?? top) : top
  const hasRoots = !isSingle && !isConfined
  const directories = hasRoots
    ? mountedDirectories([home, ...copied, ...parentsOfRemoved(draft, copied)], root)
    : []
  const mounted = [root, ...directories]
  const placeholders = draft.placeholders
    .slice(0, placeholdersMax)
    .map((path) => ({ path, target: placeholderTarget }))
  const share: Share = {
    root,
    top,
    directories,
    writable: hasRoots
      ? writable
      : [root, ...writable.filter((one) => one.startsWith(`${home}/.`))],
    covered: [...layerPaths, ...originals],
    parts: draft.parts.filter(({ path }) => isFree(path)),
    ...limitsOfRescan(draft),
    ...(draft.supply && { supply: storedSupply(draft.supply) }),
    links: [...links, ...placeholders].filter(({ path }) => isUnder(path, mounted)),
    ...(keepsLinks && { outerLinks: [] }),
    generated: [],
    excluded: draft.obstacles.length > 0 ? [] : draft.noExport,
  }
  if (!hasRoots) return { share, layers: [] }
  const seen = [...mounted, ...layerPaths, ...originals]
  const roots = {
    home,
    directories,
    hidden: fewest(copied.filter((one) => one.startsWith(`${home}/.`))),
    links: outerLinks(
      links.filter(({ path }) => !isUnder(path, mounted)),
      outermost(seen),
    ),
    // The task sees any other original without a mount.
    in_place: draft.inPlace.filter(
      ({ path }, at, all) =>
        originals.includes(path) &&
        isUnder(path, [...mounted, ...layerPaths]) &&
        all.findIndex((one) => one.path === path) === at,
    ),
  }
  return { share: keepsLinks ? { ...share, outerLinks: roots.links } : share, roots, layers }
}

/** All candidates are above the job's directory, so the shortest contains the others. */
function commonRoot(draft: Draft, paths: readonly string[]): string | undefined {
  const above = paths.map((path) => commonDirectory(draft, path))
  return above.includes(undefined) ? undefined : above.toSorted((a, b) => a!.length - b!.length)[0]
}

/** A task cannot remove or rename a mount point. The parent does not become writable. */
function parentsOfRemoved({ scan, rules, top }: Draft, paths: readonly string[]): string[] {
  const removed = new Set(
    scan.writes.flatMap(({ path, mode }) => (mode === 'replace' ? resolveLinks(path).real : [])),
  )
  return paths
    .filter((path) => removed.has(path) && !isInside(top, path) && !isInside(rules.home, path))
    .filter((path) => mayAccess(dirname(path), 'write'))
    .map((path) => dirname(path))
    .filter(isMountPoint)
}

function mountedDirectories(paths: readonly string[], root: string): string[] {
  return fewest(paths.filter((path) => !isInside(path, root)))
}

/** Replaces the deepest directories by their parents until a job can have all of them. */
function fewest(paths: readonly string[]): string[] {
  let found = outermost(paths)
  const depthOf = (path: string): number => ancestorsOf(path).length
  while (found.length > directoriesMax) {
    const depth = found.reduce((max, path) => Math.max(max, depthOf(path)), 0)
    if (depth <= 2) break
    found = outermost(found.map((path) => (depthOf(path) === depth ? dirname(path) : path)))
  }
  return found
}

function outermost(paths: readonly string[]): string[] {
  const all = new Set(paths)
  return [...all].filter((path) => !ancestorsOf(path).some((one) => all.has(one))).toSorted()
}

/**
 * Recreates links such as `/scratch -> /lustre/scratch` only for the roots that they lead to, so
 * that the host's own `/scratch` stays visible.
 */
function outerLinks(links: readonly PassedLink[], seen: readonly string[]): Roots['links'] {
  const reached = [...seen, ...links.map(({ path }) => path)]
  const narrowed = links.flatMap(({ path, target }) => {
    const below = reached.filter((one) => isInside(one, target))
    return isUnder(target, seen) || below.length > narrowedMax
      ? [{ path, target }]
      : below.map((one) => ({ path: path + one.slice(target.length), target: one }))
  })
  const kept = new Set(outermost(narrowed.map(({ path }) => path)))
  return narrowed.filter(({ path }) => isMountPoint(path) && kept.delete(path))
}
