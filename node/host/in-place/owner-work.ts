// Adapts a tranche that runs with its owner's access to the steps that all tranches take.

import type { HostTranche } from '../../../protocol/machine/model/host-records.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import type { AsOwner } from '../../../protocol/rules/jobs/users/as-owner.ts'
import { viewArguments } from '../../scheduler/batch/view.ts'
import type { LocalAccount, Submission } from '../../scheduler/driver.ts'
import { Problem } from '../../system/failure.ts'

interface Records {
  readonly tranche: HostTranche
  readonly document: JobDocument
}

/** [OWNER-2] A task in place has no inputs and no mounts, and its results are its streams. */
export function withoutFilesInPlace(records: Records): Records {
  if (!records.tranche.asOwner?.in_place) return records
  const { inputs: _inputs, checkpoint: _checkpoint, ...tranche } = records.tranche
  const { seen_at: _seenAt, roots: _roots, ...document } = records.document
  return { tranche, document: { ...document, inputs: '', inputs_bytes: 0, outputs: [] } }
}

/** @throws Problem `account` if the configuration has changed since the submission */
export function requireOwner({ uid }: AsOwner, account: LocalAccount | undefined): void {
  const actual = account?.uid ?? process.getuid?.()
  if (actual === uid) return
  throw new Problem(
    'account',
    `the job must run as uid ${uid}, but the site now runs it as uid ${actual}; submit it again`,
  )
}

/**
 * A task of `gridnode submit` keeps the mounts in its own directory, and sees the originals of all
 * other paths. Its view is part of the command, because the embedded executor has only a sandbox.
 */
export function asOwnerSubmission(given: Submission, asOwner: AsOwner | undefined): Submission {
  if (!asOwner) return given
  const { seenAt, roots = [], ...submission } = given
  const own = roots.filter(({ kind, path }) => kind !== 'task' && isInside(path, seenAt!))
  const view = viewArguments(seenAt, { ...submission, roots: own })
  const directory = asOwner.in_place?.directory
  const innerPrefix =
    directory === undefined
      ? view
      : ['sh', '-c', 'cd "$1" && shift && exec "$@"', 'gridnode-enter', directory]
  return { ...submission, command: [...view, ...submission.command], asOwner: { innerPrefix } }
}
