// Adds the sources and mount points of a job's roots to the tree of a task [ROOT-3]. Pure.
//
// Invariant: no symbolic link or file of the tree is at or above one of them. bubblewrap follows
// links with the daemon's permissions, so a job could otherwise mount any path of the host.

import { isBelowLink, isLinked } from '../../../protocol/rules/jobs/file-attributes.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { Manifest } from '../../../protocol/rules/jobs/manifest.ts'
import {
  ancestorsOf,
  isInside,
  rootPaths,
  rootsDirectory,
  treePathOf,
} from '../../../protocol/rules/jobs/roots.ts'

export function withMountPoints(
  manifest: Manifest,
  { seen_at: seenAt, roots }: Pick<JobDocument, 'seen_at' | 'roots'>,
): Manifest {
  if (seenAt === undefined || !roots) return manifest
  const layout = { seen_at: seenAt, roots }
  const mounted = [...roots.layers, ...roots.in_place]
  const pointsOf = (kind: 'directory' | 'file'): string[] =>
    mounted.filter((one) => one.kind === kind).flatMap(({ path }) => treePathOf(layout, path) ?? [])
  const isNested = roots.directories.some((one) => isInside(seenAt, one))
  const [files, covered] = [
    pointsOf('file'),
    [...pointsOf('directory'), ...(isNested ? [rootsDirectory + seenAt] : [])],
  ]
  const sources = [
    ...roots.directories.map((one) => rootsDirectory + one),
    ...[treePathOf(layout, roots.home)!].filter((one) => one !== ''),
  ]
  const points = new Set([...files, ...covered])
  const parents = new Set([...points, ...sources].flatMap(ancestorsOf))
  for (const source of sources) parents.add(source)
  const isCovered = (path: string): boolean => isLinked(path, points)
  const isKept = ({ path }: { readonly path: string }): boolean =>
    !parents.has(path) && !isCovered(path)
  // The archive of a layer has the mount points of what is inside it.
  const isOutermost = (path: string): boolean => !isBelowLink(path, points)
  return {
    ...manifest,
    files: [
      ...manifest.files.filter(isKept),
      ...files
        .filter(isOutermost)
        .map((path) => ({ path, executable: 0 as const, sizeBytes: 0, chunks: [] })),
    ],
    directories: [
      ...new Set([
        ...manifest.directories.filter((path) => !isCovered(path)),
        ...[...covered, ...sources].filter(isOutermost),
      ]),
    ],
    links: manifest.links?.filter(isKept) ?? [],
  }
}

/**
 * Lets the account's group read the roots and their parents, unless the owner has sent their modes.
 * They would get the daemon's umask, and the daemon would then need sudo to collect each task.
 */
export function withReadableRoots(
  manifest: Manifest,
  { seen_at: seenAt, roots }: Pick<JobDocument, 'seen_at' | 'roots'>,
): Manifest {
  if (seenAt === undefined || !roots) return manifest
  const points = [seenAt, roots.home, ...rootPaths(roots)]
  const paths = new Set(
    points.flatMap((one) => [...ancestorsOf(one), one]).map((one) => rootsDirectory + one),
  )
  const { directoryModes = [] } = manifest
  for (const { path } of directoryModes) paths.delete(path)
  const added = [...paths].map((path) => ({ path, mode: 0o750 }))
  return { ...manifest, directoryModes: [...added, ...directoryModes] }
}
