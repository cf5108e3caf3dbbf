// Finds what a task wrote outside its directory and its roots, and presents it below
// `.gridnode-roots/`, without the mount points that the host has created there [ROOT-5].
//
// The task can change the list of mount points, which affects only its own results. A file with
// content is a result even if it is listed.

import type { FileHandle } from 'node:fs/promises'
import { dirname, normalize } from 'node:path'
import {
  containsHomeCache,
  isHomeCache,
  outsideFiles,
  outsideList,
  projectInTmp,
} from '../../protocol/rules/jobs/data/outside-writes.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import { reservedName, type Manifest } from '../../protocol/rules/jobs/manifest.ts'
import {
  isInside,
  isMountPoint,
  isRootPath,
  rootPaths,
  rootsDirectory,
} from '../../protocol/rules/jobs/roots.ts'
import { codeOf, ignoring } from '../system/failure.ts'
import { openDirectories, openDirectory, openNested, readPart } from './confined.ts'
import { walkTree, type Walk } from './walk.ts'

const listBytesMax = 4 * 1024 * 1024
const ignoreMissing = ignoring('ENOENT', 'ENOTDIR', 'ELOOP')

/** Walks these files with the callbacks of a walk whose root is the task's directory. */
export async function walkOutside(walk: Walk, seenAt: string): Promise<void> {
  const list = await readList(walk.root)
  const homes = [...new Set(list?.filter((one) => one.startsWith('~')))].slice(0, 8)
  const listed = new Set(list?.map((path) => rootsDirectory + path)).add(rootsDirectory)
  // An image has no list. Its mount points are empty.
  const isHosts = (path: string): boolean => !list || listed.has(path)
  const inHome = (test: typeof isHomeCache, path: string): boolean =>
    homes.some((home) => test(rootsDirectory + home.slice(1), path))
  // The walk also visits the target of a link under the link's name.
  const links = new Map<string, string>()
  const inTmp = projectInTmp(normalize(seenAt))
  const places = [
    { source: outsideFiles, prefix: rootsDirectory },
    ...(inTmp ? [{ source: reservedName + inTmp, prefix: rootsDirectory + inTmp }] : []),
  ]
  for (const { source, prefix } of places.filter((one) => walk.enters(one.prefix))) {
    await using root = await openPlace(walk, { source, prefix })
    if (!root) continue
    await walkTree({
      ...walk,
      root,
      prefix,
      enters: (path) =>
        !links.has(path.slice(0, path.lastIndexOf('/'))) &&
        !inHome(isHomeCache, path) &&
        walk.enters(path),
      takes: (path, kind) => !links.has(path) && walk.takes(path, kind),
      async file(path, handle, stats) {
        if (stats.size > 0 || !isHosts(path)) await walk.file(path, handle, stats)
      },
      emptyDirectory(path) {
        if (!isHosts(path) && !inHome(containsHomeCache, path)) walk.emptyDirectory(path)
      },
      link(path, target, stats) {
        if (!listed.has(path)) return walk.link?.(path, target, stats) ?? false
        links.set(path, target)
        return true
      },
      problem(problem) {
        if (!links.has(problem.path)) walk.problem(problem)
      },
    })
  }
  // The links of the roots are not in the job's tree, so a change to them cannot return.
  for (const entry of new Set(list?.filter((one) => one.startsWith('@/')))) {
    const [absolute = '', ...target] = entry.slice(1).split('\n')
    const path = rootsDirectory + absolute
    const isTemporary = isInside(absolute, '/tmp') && !(inTmp && isInside(absolute, inTmp))
    if (isTemporary || !walk.enters(dirname(path)) || links.get(path) === target.join('\n'))
      continue
    walk.problem({ path, reason: 'root_link', problem: 'was removed or changed' })
  }
}

/** Returns whether `walkOutside` finds anything in this task directory. */
export async function hasOutsideWrites(root: FileHandle, seenAt: string): Promise<boolean> {
  const found = new AbortController()
  const stop = (): boolean => (found.abort(), true)
  const walk: Walk = {
    root,
    prefix: '',
    enters: () => true,
    takes: () => true,
    file: async () => void stop(),
    emptyDirectory: stop,
    link: stop,
    problem: stop,
    signal: found.signal,
  }
  await walkOutside(walk, seenAt).catch((error: unknown) => {
    if (!found.signal.aborted) throw error
  })
  return found.signal.aborted
}

type Layout = Pick<JobDocument, 'seen_at' | 'roots'>

/** Returns whether an input is such a write of an earlier run or job, and is apart from all mounts. */
export function isOutsideInput({ seen_at: seenAt, roots }: Layout, path: string): boolean {
  if (seenAt === undefined || !isRootPath(path)) return false
  const absolute = path.slice(rootsDirectory.length)
  const mounted = [seenAt, ...(roots ? rootPaths(roots) : [])]
  return (
    isMountPoint(absolute) &&
    !mounted.some((one) => isInside(absolute, one) || isInside(one, absolute))
  )
}

/**
 * Moves those inputs to where the task sees them again. Links stay, because bubblewrap would follow
 * them.
 */
export function withOutsideInputs(
  manifest: Manifest,
  layout: Layout,
  { hasOwnTmp }: { readonly hasOwnTmp: boolean },
): Manifest {
  if (layout.seen_at === undefined) return manifest
  const inTmp = hasOwnTmp && projectInTmp(normalize(layout.seen_at))
  const moved = (path: string): string => {
    if (!isOutsideInput(layout, path)) return path
    const absolute = path.slice(rootsDirectory.length)
    return (inTmp && isInside(absolute, inTmp) ? reservedName : outsideFiles) + absolute
  }
  return {
    ...manifest,
    files: manifest.files.map((file) => ({ ...file, path: moved(file.path) })),
    directories: manifest.directories.map(moved),
    directoryModes: manifest.directoryModes?.filter(({ path }) => moved(path) === path) ?? [],
  }
}

async function openPlace(
  walk: Walk,
  { source, prefix }: { readonly source: string; readonly prefix: string },
): Promise<FileHandle | undefined> {
  try {
    return await openDirectories(walk.root, source.split('/'), openDirectory).catch(ignoreMissing)
  } catch (error) {
    if (codeOf(error) !== 'EACCES') throw error
    walk.problem({ path: prefix, reason: 'unreadable', problem: 'cannot be opened (EACCES)' })
    return undefined
  }
}

async function readList(root: FileHandle): Promise<string[] | undefined> {
  try {
    await using file = await openNested(root, outsideList.split('/'))
    const stats = await file.stat()
    if (!stats.isFile()) return undefined
    const bytes = await readPart(file, stats.size, { offset: 0, bytesMax: listBytesMax })
    return bytes.toString().split('\0')
  } catch (error) {
    return codeOf(error) === 'EACCES' ? undefined : ignoreMissing(error)
  }
}
