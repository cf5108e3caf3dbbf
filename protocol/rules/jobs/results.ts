// Selects the files of a task's tree that are returned to its owner: the declared outputs and the
// standard streams. Any other file that a host put in the tree is ignored.

import { isDataPath } from './data/data-list.ts'
import { isGeneratedInput } from './data/lookups.ts'
import type { JobDocument } from './job.ts'
import type { Manifest, ManifestFile } from './manifest.ts'
import { matchOutputs, parseOutputPatterns, type OutputPattern } from './output-patterns.ts'

export const streamNames: readonly string[] = ['stdout', 'stderr']

/** [SUPPLY-1] The entry of a private input is empty, but the file is not. */
export function hasContent({ withheldBytes }: ManifestFile): boolean {
  return withheldBytes === undefined
}

export function hasSameContent(left: ManifestFile, right: ManifestFile): boolean {
  return (
    left.executable === right.executable &&
    left.withheldBytes === right.withheldBytes &&
    left.chunks.join() === right.chunks.join()
  )
}

/** @param inputs the submitted input files, for a job that returns only changed files */
export function ownersResults(
  document: Pick<JobDocument, 'outputs'>,
  tree: Manifest,
  inputs?: Manifest,
): Manifest {
  const parsed = parseOutputPatterns(document.outputs)
  const patterns = parsed.ok ? parsed.value : []
  const { files, directories, links = [] } = inputs ? withoutUnchanged(tree, inputs) : tree
  const returned = files.filter(hasContent)
  const paths = [...returned, ...links]
    .map(({ path }) => path)
    .filter((path) => !isDataPath(path) && !isGeneratedInput(path))
  const matched = matchOutputs(patterns, { files: paths, directories })
  const outputs = new Set(matched.files)
  return {
    files: returned.filter(({ path }) => streamNames.includes(path) || outputs.has(path)),
    directories: matched.directories,
    links: links.filter(({ path }) => outputs.has(path)),
    ...(tree.directoryModes && { directoryModes: tree.directoryModes }),
    ...(tree.changes && {
      changes: { ...tree.changes, deleted: matchingPaths(patterns, tree.changes.deleted) },
    }),
  }
}

/** Returns the paths that the patterns match as a file or as a directory. */
export function matchingPaths(
  patterns: readonly OutputPattern[],
  paths: readonly string[],
): string[] {
  const { files, directories } = matchOutputs(patterns, { files: paths, directories: paths })
  const matched = new Set([...files, ...directories])
  return paths.filter(
    (path) => matched.has(path) && !isDataPath(path) && !streamNames.includes(path),
  )
}

function withoutUnchanged(tree: Manifest, inputs: Manifest): Manifest {
  const sent = new Map(inputs.files.map((file) => [file.path, file]))
  const directories = new Set(inputs.directories)
  return {
    ...tree,
    files: tree.files.filter((file) => {
      const before = streamNames.includes(file.path) ? undefined : sent.get(file.path)
      return !before || !hasSameContent(before, file)
    }),
    directories: tree.directories.filter((path) => !directories.has(path)),
  }
}
