// [MISS-5] Adds the files that a task has missed to the inputs of its job.
//
// Invariant: a host's record selects only files of the job's directories that were sent in part, and
// of those in `--share`. The usual rules for private, ignored and excluded files apply to them.

import type { TreeListing } from '../../../../protocol/api/batch.ts'
import type { Context } from '../../../base/command.ts'
import { noLine } from '../../../base/progress.ts'
import { requestValue } from '../../../jobs/job-home.ts'
import { packSnapshot } from '../../../submit/inputs.ts'
import { listShare, selectorOf } from '../../../submit/share/list-share.ts'
import { addPart } from '../../../submit/share/select-files.ts'
import { isUnder } from '../../../submit/share/share-draft.ts'
import { storedSupply } from '../../../submit/share/supply.ts'
import { uploadSnapshot } from '../../../submit/upload.ts'
import { openRecords, type JobRecord } from '../../records.ts'
import { listingOf } from '../../rescan.ts'
import { addMissed } from './add-missed.ts'
import { faultKinds, isSupplied, type Miss } from './find-misses.ts'
import { timedOutPaths } from './memory.ts'

export interface Lack {
  /** Empty if the task needs only the present versions of its files. */
  readonly misses: readonly Miss[]
  /** Returns what the task would still miss with these files. */
  missesWith(given: TreeListing): readonly Miss[]
  /** The inputs from the job's last repair, which other tasks may need as well. */
  readonly repaired: TreeListing | undefined
  /** The files that hold the output of the job's current runs. */
  readonly outputs: readonly string[]
}

/**
 * Replaces the inputs of the job's further attempts, and returns them. Changes nothing unless that
 * provides all that the task lacked.
 *
 * @throws CommandFailure if the daemon rejects the inputs
 */
export async function sendMissed(
  context: Context,
  record: JobRecord,
  { misses: found, missesWith, repaired, outputs }: Lack,
): Promise<TreeListing | undefined> {
  // [HOST-3] [HOST-19] Without a home, the task tries again with the same files.
  const isFault = found.some(({ kind }) => faultKinds.includes(kind))
  const misses = isFault && !record.snapshot?.hasHome ? [] : found
  const { terminal } = context
  const { job, snapshot } = record
  const records = openRecords(terminal)
  const rescan = records.rescanOf(job)
  const extensible = snapshot?.extensible ?? []
  if (!rescan?.share || !misses.every(({ path }) => isUnder(path, extensible))) return undefined
  const suffices = (given: TreeListing): boolean =>
    misses.length === 0 || missesWith(given).every((one) => isSupplied(one, record.root, given))
  const awaited = timedOutPaths(found)
  if (repaired && awaited.length === 0 && suffices(repaired)) return repaired
  const selector = selectorOf(rescan.share, terminal)
  if (!rescan.share.parts.every((part) => addPart(selector, part))) return undefined
  const parts = [...rescan.share.parts, ...addMissed(selector, extensible, misses)]
  for (const path of awaited) selector.supply?.expected.add(path)
  const share = {
    ...rescan.share,
    ...(selector.supply && { supply: storedSupply(selector.supply) }),
    parts: [...new Map(parts.map((one) => [`${one.extent} ${one.path}`, one])).values()],
  }
  const listed = { ...share, truncated: [...(share.truncated ?? []), ...outputs] }
  const { manifest, chunks } = await listShare(listed, selector.selection, terminal)
  const listing = listingOf({ manifest })
  if (!suffices(listing)) return undefined
  const files = [...manifest.files, ...(rescan.archives ?? [])]
  const packed = packSnapshot({ ...manifest, files }, chunks)
  await uploadSnapshot(packed, context.client(), noLine)
  const change = { inputs: packed.treeHash, inputs_bytes: packed.sizeBytes }
  await requestValue(context, { site: '', job, verb: 'alter', params: { change } })
  // The stored listing stays, because the tasks that have the earlier inputs are compared with it.
  records.scheduleRescan({ ...rescan, share, tree: packed.treeHash }, false)
  return listing
}
