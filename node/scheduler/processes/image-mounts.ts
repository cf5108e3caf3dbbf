// Builds the bubblewrap arguments that assemble the file system of a task's image: the image,
// read-only, with the task's directory, roots and inputs, /tmp and system files on top [IMAGE-3].
//
// Invariants: nothing is created in the image, and none of its symbolic links is followed. A
// directory that lacks a mount point is replaced by an in-memory copy with the same entries.

import { existsSync, lstatSync, readdirSync, readlinkSync, statSync } from 'node:fs'
import { join, normalize } from 'node:path'
import { uncoveredImagePath } from '../../../protocol/rules/jobs/roots.ts'
import type { TaskImage, TaskMount } from '../driver.ts'

interface ImageTask {
  readonly image: TaskImage
  readonly directory: string
  readonly seenAt?: string | undefined
  readonly roots?: readonly TaskMount[] | undefined
  readonly readOnly?: readonly string[] | undefined
}

interface Mount {
  /** The names that lead from the current directory of the image to the mount point. */
  readonly names: readonly string[]
  readonly isFile: boolean
  /** The bubblewrap arguments that precede the mount point. */
  readonly options: readonly string[]
}

/** Files in /etc that come from the host, so that host and user names resolve. */
export const hostFiles = ['resolv.conf', 'hosts', 'passwd', 'group']

/** [IMAGE-5] Returns the task's working directory inside its image. */
export function workingDirectoryOf({ seenAt }: Pick<ImageTask, 'seenAt'>): string {
  return seenAt === undefined ? '/gridnode/task' : normalize(seenAt)
}

/** [ROOT-3] Lists the mounts for the roots of a task in an image, which are all writable. */
export function rootBinds({ image, directory, roots = [] }: ImageTask) {
  if (roots.length === 0) return []
  return [
    ...roots.map(({ source, path }) => ({
      source: `${directory}/${source}`,
      path,
      isReadOnly: false,
    })),
    { source: image.root, path: uncoveredImagePath, isReadOnly: true },
  ]
}

/** Returns the arguments that assemble the image at `root`. */
export function imageMounts(
  task: ImageTask,
  { root, isSandboxed }: { readonly root: string; readonly isSandboxed: boolean },
): string[] {
  const mount = (path: string, options: readonly string[], isFile = false): Mount => ({
    names: path.split('/').filter((name) => name !== ''),
    isFile,
    options,
  })
  const mounts = [
    mount('/dev', isSandboxed ? ['--dev'] : ['--dev-bind', '/dev']),
    mount('/proc', isSandboxed ? ['--proc'] : ['--bind', '/proc']),
    mount('/sys', ['--ro-bind-try', '/sys']),
    mount('/tmp', ['--bind', `${task.directory}/.gridnode/tmp`]),
    ...hostFiles.map((name) => mount(`/etc/${name}`, ['--ro-bind-try', `/etc/${name}`], true)),
    ...['passwd', 'group'].map((name) =>
      mount(`/etc/${name}`, ['--ro-bind-try', `${task.directory}/.gridnode/${name}`], true),
    ),
    mount(workingDirectoryOf(task), ['--bind', task.directory]),
    ...rootBinds(task).map(({ source, path, isReadOnly }) =>
      mount(path, [isReadOnly ? '--ro-bind' : '--bind', source]),
    ),
    ...(task.readOnly ?? []).map((path) =>
      mount(path, ['--ro-bind', path], existsSync(path) && !statSync(path).isDirectory()),
    ),
  ]
  const copies: string[] = []
  const args = assemble({ source: task.image.root, target: root }, mounts, copies)
  return [...args, ...copies.flatMap((path) => ['--remount-ro', path])]
}

/** Mounts one directory of the image and everything below it. Adds its copies to `copies`. */
function assemble(
  { source, target }: { readonly source: string; readonly target: string },
  mounts: readonly Mount[],
  copies: string[],
): string[] {
  const isComplete = mounts.every((one) => isNested(one, mounts) || hasMountPoint(source, one))
  if (isComplete) return ['--ro-bind', source, target, ...mountAll(target, mounts)]
  copies.push(target)
  const groups = Map.groupBy(mounts, ({ names }) => names[0]!)
  const entries = readdirSync(source, { withFileTypes: true })
  const directories = new Set(entries.filter((one) => one.isDirectory()).map(({ name }) => name))
  return [
    '--tmpfs',
    target,
    ...entries
      .filter(({ name }) => !groups.has(name))
      .flatMap((entry) => {
        const [from, to] = [join(source, entry.name), join(target, entry.name)]
        if (!existsAsEntry(from)) return []
        return entry.isSymbolicLink()
          ? ['--symlink', readlinkSync(from), to]
          : ['--ro-bind-try', from, to]
      }),
    ...[...groups].flatMap(([name, group]) => {
      if (!directories.has(name) || group.some(({ names }) => names.length === 1)) {
        return mountAll(target, group, { createsParents: true })
      }
      const below = group.map((one) => ({ ...one, names: one.names.slice(1) }))
      return assemble({ source: join(source, name), target: join(target, name) }, below, copies)
    }),
  ]
}

/**
 * Mounts outer paths first. Parents are created explicitly, because bubblewrap would create them
 * without access for other accounts.
 */
function mountAll(target: string, mounts: readonly Mount[], { createsParents = false } = {}) {
  const sorted = mounts.toSorted((a, b) => a.names.length - b.names.length)
  return sorted.flatMap((mount) => {
    const { names, options } = mount
    const parents = createsParents || isNested(mount, mounts) ? names.slice(0, -1) : []
    return [
      ...parents.flatMap((_, at) => ['--dir', join(target, ...names.slice(0, at + 1))]),
      ...options,
      join(target, ...names),
    ]
  })
}

/** Returns whether the mount point is inside another mount, and therefore not in the image. */
function isNested({ names }: Mount, mounts: readonly Mount[]): boolean {
  return mounts.some(
    (other) =>
      other.names.length < names.length && other.names.every((one, at) => names[at] === one),
  )
}

function hasMountPoint(source: string, { names, isFile }: Mount): boolean {
  return names.every((_, at) => {
    const found = lstatSync(join(source, ...names.slice(0, at + 1)), { throwIfNoEntry: false })
    return isFile && at === names.length - 1 ? found?.isFile() : found?.isDirectory()
  })
}

/** Returns false for a name that is not valid UTF-8, which cannot be passed as an argument. */
function existsAsEntry(path: string): boolean {
  return lstatSync(path, { throwIfNoEntry: false }) !== undefined
}
