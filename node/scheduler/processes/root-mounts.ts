// Lists the mounts through which a task sees its directory and its roots [ROOT-3], for the view of
// a batch scheduler and for the sandbox.

import { existsSync, realpathSync } from 'node:fs'
import { join } from 'node:path'
import {
  outsideDirectory,
  outsideFiles,
  substituteHome,
} from '../../../protocol/rules/jobs/data/outside-writes.ts'
import { isInside, rootsDirectory } from '../../../protocol/rules/jobs/roots.ts'
import type { TaskMount } from '../driver.ts'

/** Returns all mounts, parents first. */
export function taskMounts(seenAt: string, roots: readonly TaskMount[] = []): TaskMount[] {
  const own: TaskMount = { kind: 'task', source: '', path: seenAt }
  return [own, ...roots].toSorted((a, b) => a.path.length - b.path.length)
}

/** Returns the mounts that are not inside another, whose mount points the host must provide. */
export function outerMounts(mounts: readonly TaskMount[]): TaskMount[] {
  return mounts.filter(
    (one) => !mounts.some((other) => other !== one && isInside(one.path, other.path)),
  )
}

/** Returns the arguments of bubblewrap. @param directory the task's directory */
export function mountArguments({ kind, source, path }: TaskMount, directory: string): string[] {
  if (kind === 'link') return ['--symlink', source, path]
  if (kind === 'layer') return ['--ro-bind', source, path]
  if (kind === 'original') return ['--bind', source, path]
  return ['--bind', source === '' ? directory : `${directory}/${source}`, path]
}

/** Returns the directories in `outsideFiles` that `maskArguments` mounts. */
export function maskSources(roots: readonly TaskMount[]): string[] {
  return roots.some(({ kind }) => kind === 'task') ? [join(substituteHome, rootsDirectory)] : []
}

/**
 * Hides the files of other paths in the task's directory, which `cp -r .` would otherwise find. The
 * masks are writable, because `chmod -R` must succeed.
 *
 * @param directory the task's directory, if it stores the writes outside the roots [ROOT-5]
 */
export function maskArguments(
  seenAt: string,
  roots: readonly TaskMount[],
  directory?: string,
): string[] {
  const copies = maskSources(roots).flatMap((source) => [
    ...(directory === undefined
      ? ['--tmpfs']
      : ['--bind', `${directory}/${outsideFiles}${source}`]),
    join(seenAt, rootsDirectory),
  ])
  return directory === undefined ? copies : [...copies, '--tmpfs', join(seenAt, outsideDirectory)]
}

/** [HOST-11] Only some tasks have these files. nscd would answer before them. */
export function ownerMounts(directory: string, showsCache: boolean): string[] {
  const names = ['passwd', 'group', 'nsswitch.conf'].filter((name) => existsSync(`/etc/${name}`))
  const hasCache = showsCache && existsSync('/run/nscd/socket')
  return [
    ...names.flatMap((name) => [
      '--ro-bind-try',
      join(directory, '.gridnode', name),
      realpathSync(`/etc/${name}`),
    ]),
    ...(hasCache ? ['--tmpfs', '/run/nscd'] : []),
  ]
}
