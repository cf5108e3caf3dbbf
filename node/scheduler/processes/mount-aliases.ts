// Finds where the mounts of a sandboxed task take effect. bubblewrap follows the host's symbolic
// links, so a path such as /var/run is another name of a system directory, and two mounts with
// unrelated names can be nested. The sandbox runs programs as root before it switches accounts.

import { lstatSync, realpathSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import { isInside, systemDirectories } from '../../../protocol/rules/jobs/roots.ts'
import type { TaskMount } from '../driver.ts'
import { outerMounts } from './root-mounts.ts'

/** Some systems keep the home directories there, behind the link /home. */
const homesInSystem = '/usr/home'

/**
 * Removes the links that the host already provides.
 *
 * @param empty the directories whose content the sandbox does not show
 */
export function withoutHostLinks(mounts: readonly TaskMount[], empty: readonly string[]) {
  return mounts.filter(
    ({ kind, path, source }) =>
      kind !== 'link' || resolved(path, empty) !== resolved(source, empty),
  )
}

/** [ROOT-3] Returns why the host's links make these mounts unsafe, or undefined if they do not. */
export function aliasError(all: readonly TaskMount[], empty: readonly string[]) {
  const points = outerMounts(withoutHostLinks(all, empty)).map(({ kind, path, isFile }) => ({
    path,
    // A file or link replaces the host's entry of that name.
    real:
      isFile || kind === 'link'
        ? join(resolved(dirname(path), empty), basename(path))
        : resolved(path, empty),
  }))
  for (const point of points) {
    const { path, real } = point
    if (real === '/' || (systemDirectories.test(real) && !isInside(real, homesInSystem))) {
      return `cannot mount ${path}: on this machine it is in a system directory`
    }
    const outer = points.find((other) => other !== point && isInside(real, other.real))
    if (outer) return `cannot mount ${path}: on this machine it is in ${outer.path}`
  }
  return undefined
}

/**
 * Returns why the job's own links make the mounts of its read-only inputs unsafe. Before version
 * 0.12, bubblewrap follows them out of the sandbox, and creates the mount points there.
 *
 * @param mounts the task's directory and roots, parents first
 */
export function inputLinkError(
  mounts: readonly TaskMount[],
  directory: string,
  readOnly: readonly string[],
): string | undefined {
  for (const input of readOnly) {
    const mount = mounts.findLast(({ path }) => isInside(input, path))
    if (!mount) continue
    const top = mount.kind === 'task' ? join(directory, mount.source) : mount.source
    const names = relative(mount.path, input).split('/')
    const way = names.map((_, at) => join(top, ...names.slice(0, at + 1)))
    if (mount.kind === 'link' || way.some(isLink)) {
      return `cannot mount ${input}: among the job's files, it or a parent is a symbolic link`
    }
  }
  return undefined
}

/** Resolves the links in a path that the sandbox shows. */
export function resolved(path: string, empty: readonly string[]): string {
  const hidden = empty.map(followed)
  return path.split('/').reduce((parent, name) => {
    const next = join(parent, name)
    return hidden.some((one) => isInside(parent, one)) ? next : followed(next)
  }, '/')
}

function followed(path: string): string {
  try {
    return realpathSync.native(path)
  } catch {
    // A broken link could lead anywhere once another mount exists.
    return isLink(path) ? '/proc' : path
  }
}

function isLink(path: string): boolean {
  try {
    return lstatSync(path).isSymbolicLink()
  } catch {
    return false
  }
}
