// Builds the mounts of a task's sandbox, as arguments of bubblewrap.

import { existsSync, lstatSync, readdirSync, readlinkSync, realpathSync, statSync } from 'node:fs'
import { basename, dirname, join, normalize, relative, sep } from 'node:path'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import { mayAccess } from '../../system/access.ts'
import type { LocalAccount, TaskImage, TaskMount } from '../driver.ts'
import { unmergedDirectories } from '../system-entry.ts'
import { nameFiles, type GuestNetwork } from './guest-network.ts'
import { imageMounts } from './image-mounts.ts'
import { resolved, withoutHostLinks } from './mount-aliases.ts'
import { mountArguments, outerMounts, ownerMounts, taskMounts } from './root-mounts.ts'
import { hostView, type ViewOptions } from './sandbox-view.ts'

export interface Sandboxed {
  readonly directory: string
  readonly seenAt?: string | undefined
  readonly account?: LocalAccount | undefined
  readonly readOnly?: readonly string[] | undefined
  readonly roots?: readonly TaskMount[] | undefined
  readonly home?: string | undefined
  readonly image?: TaskImage | undefined
  /** `directory` stores the files that replace those of the host for all guests. */
  readonly guest?: { readonly network: GuestNetwork; readonly directory: string } | undefined
}

/** The path in the sandbox at which a task's image is mounted. */
export const sandboxImageRoot = '/.gridnode-image'

/** Maximum number of entries that are exposed when a directory is replaced by a copy. */
const entriesMax = 1_024

/** Subdirectory of the task directory that is mounted as /tmp. */
export const temporaryName = join('.gridnode', 'tmp')

export function sandboxMounts(options: ViewOptions, task: Partial<Sandboxed>): string[] {
  const { directory, image, guest } = task
  // With an image, these are mounted only inside it.
  const { seenAt, readOnly = [] } = image ? {} : task
  const { top, hidden, shown, covered, withheld } = hostView(options, task)
  const empty = ['/tmp', ...hidden]
  const showing = (isSelected: (path: string) => boolean): string[] =>
    shown
      .filter(({ path }) => isSelected(path))
      .flatMap(({ source, path }) => [
        ...parentArguments(path, [...roots, '/dev']),
        isInside(path, '/dev') ? '--dev-bind-try' : '--ro-bind-try',
        source,
        path,
      ])
  const ownRoots = task.roots?.filter(({ kind }) => kind !== 'original')
  const seen =
    seenAt === undefined ? [] : withoutHostLinks(taskMounts(normalize(seenAt), ownRoots), empty)
  const outer = outerMounts(seen)
  const mountPoints = directory === undefined ? [] : [directory, ...outer.map(({ path }) => path)]
  const closed = [...hidden, ...mountPoints, ...readOnly].flatMap((path) =>
    empty.some((one) => isBelow(path, one)) ? [] : (unreadableAncestor(path) ?? []),
  )
  const missing = mountPoints.flatMap((path) => baseToRebuild(path, empty) ?? [])
  // A file or link cannot be mounted over an entry of the host.
  const leaves = outer.filter((one) => one.isFile || one.kind === 'link').map(({ path }) => path)
  const replaced = leaves.filter((path) => !empty.some((one) => isBelow(path, one)))
  missing.push(...replaced.map(dirname).filter((path) => path !== '/' && existsSync(path)))
  const leavesIn = (parent: string): string[] =>
    leaves.filter((path) => dirname(path) === parent).map((path) => basename(path))
  const rebuilt = [...new Set([...closed, ...missing])].sort((a, b) => a.length - b.length)
  // The sandbox's root is an empty file system, so a top-level directory is hidden without a mount.
  const blank = top.directories
  const omitted = [...blank, '/dev', '/proc', '/sys', '/tmp', ...(image ? ['/boot'] : [])]
  // bubblewrap rereads the mount table for every bind, and /sys adds the most entries to it. It is
  // therefore mounted last, unless another mount is inside it.
  const sys = image ? [] : ['--ro-bind-try', '/sys', '/sys']
  const isSysNeeded = [...hidden, ...shown.map(({ path }) => path), ...readOnly].some((path) =>
    leadsInto(path, ['/sys']),
  )
  const roots = ['/', ...empty, ...rebuilt, ...covered]
  const isNested = (path: string): boolean => mountPoints.some((one) => isBelow(path, one))
  const inputs = (paths: readonly string[]): string[] =>
    paths.flatMap((path) => [...parentArguments(path, roots), '--ro-bind', path, path])
  const unmerged = unmergedDirectories(task.roots)
  return [
    ...(image
      ? ['/dev', '/proc'].flatMap((path) => ['--symlink', `${sandboxImageRoot}${path}`, path])
      : ['--dev', '/dev', '--proc', '/proc']),
    ...entriesOf('/', [
      ...omitted.map((path) => path.slice(1)),
      ...top.files.map((path) => path.slice(1)),
      ...leavesIn('/'),
      ...unmerged.map((path) => path.slice(1)),
    ]),
    ...unmerged.flatMap((path) => ['--ro-bind', existsSync(path) ? path : '/lib', path]),
    ...(isSysNeeded ? sys : []),
    // These must precede the hidden paths, which they would otherwise expose.
    ...rebuilt.flatMap((path) => ['--tmpfs', path, ...entriesOf(path, leavesIn(path))]),
    ...blank.filter((path) => !leaves.includes(path)).flatMap((path) => ['--dir', path]),
    ...hidden.filter((path) => !leadsInto(path, blank)).flatMap(hiding),
    ...withheld.flatMap(hiding),
    ...(blank.includes('/var') ? ['--tmpfs', '/var/tmp', '--symlink', '/run', '/var/run'] : []),
    ...showing((path) => !isBelow(path, '/tmp')),
    ...(directory === undefined || image
      ? ['--tmpfs', '/tmp']
      : ['--bind', join(directory, temporaryName), '/tmp']),
    // These must follow the task's own /tmp, which would otherwise cover them.
    ...showing((path) => isBelow(path, '/tmp')),
    ...covered.flatMap(hiding),
    ...showing((one) => covered.some((path) => isBelow(one, path))),
    ...inputs(readOnly.filter((path) => !isNested(path))),
    ...(directory === undefined
      ? []
      : [
          ...parentArguments(directory, roots),
          '--bind',
          directory,
          directory,
          ...seen.flatMap((one) => [
            ...(outer.includes(one) ? parentArguments(one.path, roots) : []),
            ...mountArguments(one, directory),
          ]),
        ]),
    // These must follow the task's directory, which would otherwise cover them.
    ...inputs(readOnly.filter(isNested)),
    ...(image && directory !== undefined
      ? imageMounts({ ...task, image, directory }, { root: sandboxImageRoot, isSandboxed: true })
      : []),
    ...(directory !== undefined && task.roots && !image
      ? ownerMounts(
          directory,
          shown.some(({ path }) => isInside('/run/nscd', path)),
        )
      : []),
    ...(guest ? nameFiles(guest.directory, guest.network) : []).flatMap(([name, source]) => [
      '--ro-bind',
      source,
      image ? `${sandboxImageRoot}/etc/${name}` : resolved(`/etc/${name}`, empty),
    ]),
    ...(isSysNeeded ? [] : sys),
  ]
}

function hiding(path: string): string[] {
  const isFile = statSync(path, { throwIfNoEntry: false })?.isDirectory() === false
  return isFile ? ['--ro-bind', '/dev/null', path] : ['--tmpfs', path]
}

/** Returns whether the path, with symbolic links resolved, is in one of the directories. */
function leadsInto(path: string, directories: readonly string[]): boolean {
  try {
    const real = `${realpathSync.native(path)}/`
    return directories.some((one) => real.startsWith(`${one}/`))
  } catch {
    return false
  }
}

/**
 * Returns the directory that must be replaced by a copy so that `path` can be created. bubblewrap
 * can create directories only in its own file systems, so for a nonexistent `path` this is its
 * nearest existing ancestor.
 */
function baseToRebuild(path: string, empty: readonly string[]): string | undefined {
  if (empty.some((one) => isBelow(path, one)) || existsSync(path)) return undefined
  let base = dirname(path)
  while (!existsSync(base)) base = dirname(base)
  return base === '/' ? undefined : base
}

/**
 * Returns the first ancestor of `path` that is searchable but not readable. Since 0.12, bubblewrap
 * cannot traverse it, so it is replaced by a directory with only the entries that the sandbox
 * needs.
 */
function unreadableAncestor(path: string): string | undefined {
  let here = '/'
  for (const name of relative('/', dirname(path)).split(sep)) {
    here = join(here, name)
    if (!existsSync(here)) return undefined
    if (!mayAccess(here, 'read')) return here
  }
  return undefined
}

/**
 * Returns the arguments that create the parent directories of `path`, accessible to all accounts.
 */
function parentArguments(path: string, roots: readonly string[]): string[] {
  const root = roots.filter((one) => isBelow(path, one)).sort((a, b) => b.length - a.length)[0]
  if (root === undefined) return []
  const args: string[] = []
  let here = root
  for (const name of relative(root, path).split(sep).slice(0, -1)) {
    here = join(here, name)
    args.push('--dir', here)
  }
  return args
}

function isBelow(path: string, directory: string): boolean {
  const subpath = relative(directory, path)
  return subpath !== '' && subpath !== '..' && !subpath.startsWith(`..${sep}`)
}

function entriesOf(directory: string, except: readonly string[] = []): string[] {
  const all = mayAccess(directory, 'read') ? readdirSync(directory) : []
  const names = all.filter((name) => !except.includes(name))
  return names.slice(0, entriesMax).flatMap((name) => {
    const path = join(directory, name)
    const isLink = lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink()
    return isLink ? ['--symlink', readlinkSync(path), path] : ['--ro-bind-try', path, path]
  })
}
