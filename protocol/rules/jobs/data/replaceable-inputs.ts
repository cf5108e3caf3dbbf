// [INHERIT-9] Marks the inputs of a dependent job that were sent only because its script names them.
// They may be old copies of results, so inherited files replace them.

import type { JobDocument } from '../job.ts'
import type { Manifest } from '../manifest.ts'
import { selfOrAbove } from './list-summary.ts'

export function replaceablePaths(job: JobDocument): ReadonlySet<string> {
  return new Set(job.replaceable_inputs)
}

/** Removes the entries at and below `paths`. */
export function withoutPaths(tree: Manifest, paths: { has(path: string): boolean }): Manifest {
  const isKept = ({ path }: { readonly path: string }): boolean => !selfOrAbove(path, paths)
  return {
    ...tree,
    files: tree.files.filter(isKept),
    directories: tree.directories.filter((path) => isKept({ path })),
    ...(tree.links && { links: tree.links.filter(isKept) }),
    ...(tree.directoryModes && { directoryModes: tree.directoryModes.filter(isKept) }),
  }
}
