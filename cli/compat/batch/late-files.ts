// Includes files that a program writes just after it has submitted a job. The directory is listed
// again a moment later, and the job begins with the files of that moment. So a program may use the
// job's id in the name of an input, as on a shared disk.
//
// Invariant: if the directory is not listed again, the job still begins, a little later, with the
// files that it had first.

import type { Context } from '../../base/command.ts'
import { CommandFailure } from '../../base/failure.ts'
import { freshNonce } from '../../base/user-key.ts'
import { askVerb } from '../../jobs/job-home.ts'
import { packSnapshot } from '../../submit/inputs.ts'
import { uploadSnapshot } from '../../submit/upload.ts'
import type { LateLook, Records } from './records.ts'
import { digestOf, listShare, shareAt, type Listing, type Share } from './share.ts'

/** How long a program has to write the files of its job. */
export const lookAfterMs = 1_000
/** When a job begins if its directory is not listed again. */
export const beginAfterMs = 10_000
const asksAtOnce = 8
const noLine = { show: () => undefined, print: () => undefined, clear: () => undefined }

/** A directory in a record: the content and mode of each file. */
export function listingOf({ manifest }: Pick<Listing, 'manifest'>) {
  return {
    files: manifest.files.map(
      (file) =>
        [file.path, digestOf(file.chunks), file.executable, file.modifiedEpochUs ?? 0] as const,
    ),
    directories: manifest.directories,
    links: manifest.links ?? [],
  }
}

/**
 * Lists the directories of jobs again when their time has come. Returns the number of jobs that are
 * left.
 */
export async function listAgain(context: Context, records: Records): Promise<number> {
  const looks = records.looks(context.directory)
  const due = looks.filter(({ epochMs }) => context.terminal.nowEpochMs() >= epochMs + lookAfterMs)
  // Jobs of one directory get the same listing.
  const groups = Map.groupBy(due, ({ root, parts }) => JSON.stringify([root, parts]))
  for (const group of groups.values()) {
    await lookAt(context, records, group)
  }
  return looks.length - due.length
}

async function lookAt(
  context: Context,
  records: Records,
  looks: readonly LateLook[],
): Promise<void> {
  const { root, parts } = looks[0]!
  const share: Share = { ...shareAt(root), ...(parts && { parts }) }
  const isYoung = (epochMs: number): boolean =>
    context.terminal.nowEpochMs() < epochMs + beginAfterMs / 2
  let now: { readonly tree: string; readonly bytes: number; readonly listing: Listing } | undefined
  try {
    const listing = await listShare(share, context.terminal)
    const snapshot = packSnapshot(listing.manifest, listing.chunks)
    if (looks.some(({ tree }) => tree !== snapshot.treeHash)) {
      await uploadSnapshot(snapshot, context.client(), noLine)
    }
    now = { tree: snapshot.treeHash, bytes: snapshot.sizeBytes, listing }
  } catch (error) {
    const isChanging = error instanceof CommandFailure && error.code === 'inputs_changed'
    // Files that are being written are listed in the next round.
    if (isChanging && looks.some(({ epochMs }) => isYoung(epochMs))) return
  }
  const left = [...looks]
  await Promise.all(
    Array.from({ length: asksAtOnce }, async () => {
      for (let look = left.shift(); look; look = left.shift()) await begin(look)
    }),
  )

  async function begin({ job, tree, epochMs, beginEpochMs }: LateLook): Promise<void> {
    const isOther = now !== undefined && now.tree !== '' && now.tree !== tree
    try {
      await askVerb(
        context,
        { job, site: '' },
        {
          verb: 'alter',
          nonce: freshNonce(),
          isOperator: false,
          change: {
            begin_ms: beginEpochMs,
            ...(isOther && { inputs: now!.tree, inputs_bytes: now!.bytes }),
          },
        },
      )
      const record = records.get(job)
      if (isOther && record && !record.whole) records.put(record, listingOf(now!.listing))
    } catch (error) {
      if (!(error instanceof CommandFailure)) throw error
      if (error.code === 'unreachable' && isYoung(epochMs)) return
      // It was cancelled, or has begun with the files that it had first.
    }
    records.looked(job)
  }
}
