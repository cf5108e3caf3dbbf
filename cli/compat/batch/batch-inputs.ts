// Builds the input tree of a batch job: its directory and, if it has remote or per-task inputs or
// an image, its data list. The paths of these options are relative to the job's directory, which may
// be below the root of the tree.

import { realpathSync } from 'node:fs'
import { join, relative, resolve } from 'node:path'
import type { Manifest } from '../../../protocol/rules/jobs/manifest.ts'
import type { Context } from '../../base/command.ts'
import { usageFailure } from '../../base/failure.ts'
import { liveLine } from '../../base/progress.ts'
import type { ResolvedData } from '../../submit/data/data-summary.ts'
import { packWithData, type InputTree } from '../../submit/data/input-tree.ts'
import type { JobInputs } from '../../submit/data/job-inputs.ts'
import { nameOf, packSnapshot, sentPaths } from '../../submit/inputs.ts'
import { listShare, type OmittedPath, type Share } from './share.ts'

export interface BatchInputs {
  readonly snapshot: InputTree
  /** The files of the directory. */
  readonly manifest: Manifest
  readonly left: readonly OmittedPath[]
  /** Whether a path, relative to the root, is available to tasks. */
  isSent(path: string): boolean
}

/** @param directory the job's directory, with symbolic links resolved */
export async function readBatchInputs(
  { terminal }: Context,
  share: Share,
  {
    directory,
    inputs: { data, options },
  }: { readonly directory: string; readonly inputs: JobInputs },
): Promise<BatchInputs> {
  // A local image is sent once as the image, and not again as part of the directory.
  const image =
    data?.localImage && relative(share.root, realpathSync(resolve(directory, options.image!)))
  const ignores: Share['ignores'] = (path, isDirectory) =>
    path === image || share.ignores(path, isDirectory)
  const listing = await listShare({ ...share, ignores }, terminal)
  const { manifest, chunks, left } = listing
  const isListed = sentPaths(manifest)
  if (!data) return { snapshot: packSnapshot(manifest, chunks), manifest, left, isSent: isListed }
  const below = relative(share.root, directory)
  for (const input of data.local) {
    const name = nameOf(input)
    if (resolve(input.from, input.path) === join(directory, name) && isListed(join(below, name)))
      continue
    throw usageFailure(
      `input ${input.path} must be a file that is sent with the job's directory, under the same ` +
        "name; for other files, use 'gridnode submit'",
    )
  }
  const placed = placedBelow(below, data)
  const snapshot = await packWithData(
    placed,
    listing,
    liveLine(terminal.err, () => terminal.nowEpochMs()),
  )
  return { snapshot, manifest, left, isSent: sentPaths(manifest, placed.list.entries) }
}

/** GRIDNODE_INPUT stays relative to the job's directory, in which the script starts. */
function placedBelow(below: string, data: ResolvedData): ResolvedData {
  const { entries, read_only: readOnly } = data.list
  return {
    ...data,
    list: {
      ...data.list,
      entries: entries.map((entry) => ({ ...entry, path: join(below, entry.path) })),
      ...(readOnly && { read_only: readOnly.map((path) => join(below, path)) }),
    },
  }
}
