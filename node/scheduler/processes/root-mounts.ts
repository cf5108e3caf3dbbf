// Lists the mounts through which a task sees its directory and its roots [ROOT-3], for the view of
// a batch scheduler and for the sandbox.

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

/** Hides the copies of the roots in the task's directory, which `cp -r .` would otherwise find. */
export function maskArguments(seenAt: string, roots: readonly TaskMount[] = []): string[] {
  const hasCopies = roots.some(({ kind }) => kind === 'task')
  return hasCopies ? ['--tmpfs', `${seenAt}/${rootsDirectory}`] : []
}
