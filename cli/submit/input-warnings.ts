// Prints the note of `submit` about large inputs that every task of an array would copy.

import { rangesSize } from '../../protocol/base/ranges.ts'
import { formatBytes } from '../../protocol/base/units.ts'
import { isDataPath } from '../../protocol/rules/jobs/data/data-list.ts'
import { ownerLookup, selfOrAbove } from '../../protocol/rules/jobs/data/list-summary.ts'
import type { Manifest } from '../../protocol/rules/jobs/manifest.ts'
import type { Context } from '../base/command.ts'
import type { JobInputs } from './data/job-inputs.ts'
import { printNote } from './notes.ts'

const largeFileBytesMin = 16 * 2 ** 20

export async function warnOfCopies(
  { terminal }: Context,
  { options: { array }, data }: JobInputs,
  { files }: Manifest,
): Promise<void> {
  if (!array || rangesSize(array.tasks) < 2) return
  const ownerOf = ownerLookup(data?.list.entries ?? [])
  const shared = new Set(data?.list.read_only)
  const large = files.find(
    ({ path, sizeBytes }) =>
      sizeBytes >= largeFileBytesMin &&
      !isDataPath(path) &&
      ownerOf(path) === undefined &&
      selfOrAbove(path, shared) === undefined,
  )
  if (!large) return
  const text =
    `note: each task gets its own copy of ${large.path} (${formatBytes(large.sizeBytes)}); if the ` +
    'tasks only read it, use --in PATH,readonly'
  await printNote(terminal, text)
}
