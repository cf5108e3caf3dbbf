// Builds the input tree of a batch job: its directory and, if it has remote or per-task inputs or
// an image, its data list. The paths of these options are relative to the job's directory, which may
// be below the root of the tree.

import { join, relative, resolve } from 'node:path'
import type { Manifest, ManifestFile } from '../../protocol/rules/jobs/manifest.ts'
import type { Context } from '../base/command.ts'
import { usageFailure } from '../base/failure.ts'
import { liveLine } from '../base/progress.ts'
import type { ResolvedData } from '../submit/data/data-summary.ts'
import { packWithData, type InputTree } from '../submit/data/input-tree.ts'
import type { JobInputs } from '../submit/data/job-inputs.ts'
import { nameOf, packSnapshot, sentPaths } from '../submit/inputs.ts'
import { statusOf } from '../submit/local-paths.ts'
import { printNote } from '../submit/notes.ts'
import type { JobShare } from '../submit/plan/job-share.ts'
import { listShare } from '../submit/share/list-share.ts'

interface BatchInputs {
  readonly snapshot: InputTree
  /** The files of the directory. */
  readonly manifest: Manifest
}

/** @param directory the job's directory, with symbolic links resolved */
export async function readBatchInputs(
  { terminal, signal }: Context,
  { share, draft }: JobShare,

  {
    directory,
    inputs: { data, local },
    archives,
  }: {
    readonly directory: string
    readonly inputs: JobInputs
    readonly archives: readonly ManifestFile[]
  },
): Promise<BatchInputs> {
  const listing = await listShare(share, draft.selection, terminal, signal)
  const { manifest, chunks } = listing
  const isListed = sentPaths(manifest)
  const below = relative(share.root, directory)
  for (const input of local) {
    const name = nameOf(input)
    const path = resolve(input.from, input.path)
    // An earlier job may yet create the file.
    if (path === join(directory, name) && (isListed(join(below, name)) || !statusOf(path))) continue
    const rule =
      "must be a file that is sent with the job's directory, under the same name; for other " +
      "files, use --share or 'gridnode submit'"
    if (data?.local.includes(input)) throw usageFailure(`input ${input.path} ${rule}`)
    await printNote(terminal, `warning: --in ${input.path} is ignored: it ${rule}`)
  }
  if (!data) {
    const files = [...manifest.files, ...archives]
    return { snapshot: packSnapshot({ ...manifest, files }, chunks), manifest }
  }
  const placed = placedBelow(below, data)
  const snapshot = await packWithData(placed, { ...listing, archives }, liveLine(terminal))
  return { snapshot, manifest }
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
