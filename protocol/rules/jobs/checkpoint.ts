// [RUN-14] Builds the checkpoint of a job that names its checkpoint files, and explains why an
// attempt's work is not in the next attempt.

import { clip } from '../../base/clip.ts'
import type { SiteName } from '../../base/ids.ts'
import type { Outcome } from '../../base/outcome.ts'
import { list, text } from '../../base/shape.ts'
import { isLinked } from './file-attributes.ts'
import { manifestOf, type Manifest, type StageRefusal } from './manifest.ts'
import { matchOutputs, type OutputPattern } from './output-patterns.ts'
import { hasSameContent, streamNames } from './results.ts'
import { ancestorsOf } from './roots.ts'
import { overflowText, unreturnedLines } from './unreturned-text.ts'
import type { Unreturned } from './unreturned.ts'

export const checkpointPatternsMax = 16
export const checkpointPatternBytesMax = 256

/** The patterns of `--checkpoint`, in the syntax of output patterns [STAGE-8]. */
export const checkpointPatternsShape = list(text({ bytesMax: checkpointPatternBytesMax }), {
  min: 1,
  max: checkpointPatternsMax,
})

/**
 * `unchanged`: the attempt wrote no checkpoint file. `incomplete`: the host could not read some of
 * them. `not_returned`: the host was unreachable, or its version does not support checkpoints.
 */
export const lostCheckpointReasons = [
  'unchanged',
  'too_large',
  'incomplete',
  'not_returned',
] as const

/** An attempt whose checkpoint did not reach the home, or only in part. */
export interface LostCheckpoint {
  readonly task: number
  readonly site: SiteName
  readonly reason: (typeof lostCheckpointReasons)[number]
  readonly detail: string
  /** What the next attempt starts with: the rest of this checkpoint, an earlier one, or none. */
  readonly next: 'partial' | 'earlier' | 'none'
}

/**
 * Returns the inputs of a task's next attempt: the `inputs` of this one, in which everything that
 * the patterns match is replaced by what the task has `saved`. If it has saved nothing, the matching
 * inputs remain. `saved` also has the standard streams.
 */
export function checkpointOf(
  patterns: readonly OutputPattern[],
  trees: { readonly inputs: Manifest; readonly saved: Manifest },
): { readonly isNew: boolean; readonly manifest: Outcome<Manifest, StageRefusal> } {
  const { inputs, saved } = trees
  const savedPaths = pathsOf(saved)
  const matched = matchOutputs(savedPaths.length > 0 ? patterns : [], {
    files: pathsOf(inputs),
    directories: inputs.directories,
  })
  const directories = savedPaths.length > 0 ? saved.directories : []
  const added = new Set([...savedPaths, ...directories])
  const replaced = new Set([
    ...matched.files,
    ...matched.directories,
    ...streamNames,
    ...[...added].flatMap(ancestorsOf),
  ])
  const isKept = (path: string): boolean => !replaced.has(path) && !isLinked(path, added)
  const files = new Map(inputs.files.map((file) => [file.path, file]))
  const links = new Map(inputs.links?.map(({ path, target }) => [path, target]))
  const isNew =
    saved.files.some((file) => {
      const before = files.get(file.path)
      return !streamNames.includes(file.path) && !(before && hasSameContent(before, file))
    }) || (saved.links ?? []).some(({ path, target }) => links.get(path) !== target)
  const modes = [...(inputs.directoryModes ?? []), ...(saved.directoryModes ?? [])]
  const manifest = manifestOf({
    directoryModes: [...new Map(modes.map((one) => [one.path, one])).values()],
    files: [...inputs.files.filter(({ path }) => isKept(path)), ...saved.files],
    directories: [...inputs.directories.filter(isKept), ...directories],
    links: [...(inputs.links ?? []).filter(({ path }) => isKept(path)), ...(saved.links ?? [])],
  })
  return { isNew, manifest }
}

/** Returns the paths of the files and links, without the standard streams. */
function pathsOf({ files, links = [] }: Manifest): string[] {
  return [...files, ...links].map(({ path }) => path).filter((path) => !streamNames.includes(path))
}

/** @param ended why the attempt ended, which is the cause if the host gave no other */
export function whyCheckpointLost(
  unreturned: Unreturned | undefined,
  ended: string,
): Pick<LostCheckpoint, 'reason' | 'detail'> {
  if (!unreturned) return { reason: 'not_returned', detail: clip(ended, 500) }
  if (unreturned.overflow) return { reason: 'too_large', detail: overflowText(unreturned.overflow) }
  const reason = unreturned.files[0]?.reason === 'unchanged' ? 'unchanged' : 'incomplete'
  return { reason, detail: clip(unreturnedLines(unreturned).join('; '), 500) }
}
