// Signs and verifies assignments, with which the owner of a rental lets another user of its home
// enter one machine [ASSIGN-1].
//
// Invariant: an assignment is valid for one user and one task of one job, and cannot be passed on.

import { seal } from '../../../base/envelope.ts'
import type { SiteName } from '../../../base/ids.ts'
import { limits } from '../../../base/limits.ts'
import type { Signer } from '../../../base/note.ts'
import { refuse, type Outcome } from '../../../base/outcome.ts'
import { hex, integer, record, siteName, text, unshape, type Shaped } from '../../../base/shape.ts'
import { readSignedNote } from './signed-note.ts'
import { userPattern } from './user-note.ts'

const assignmentBytesMax = 1_024
const userName = text({ bytesMax: 64, pattern: userPattern })

const assignmentShape = record({
  /** The owner and the signing key. */
  user: userName,
  key: hex({ bytes: 32 }),
  home: siteName(),
  job: hex({ bytes: 6 }),
  task: integer({ min: 0, max: limits.taskNumberMax }),
  assignee: userName,
  /** [ASSIGN-2] 1: also valid at a host that does not isolate the owner's tasks from each other. */
  shared_account: integer({ min: 0, max: 1 }),
})
export type Assignment = Shaped<typeof assignmentShape>

export const assignmentNoteShape = text({ bytesMax: assignmentBytesMax })

export function signAssignment(assignment: Assignment, signer: Signer): string {
  return seal('assignment', unshape(assignment), signer).note
}

/** Verifies the signature and the job. The caller must check that the key may enter its tasks. */
export function readAssignment(
  note: string,
  { home, job }: { readonly home: SiteName; readonly job: string },
): Outcome<Assignment, string> {
  const format = { kind: 'assignment', title: 'an assignment', bytesMax: assignmentBytesMax }
  const read = readSignedNote(note, { ...format, shape: assignmentShape }, ({ key }) => key)
  return read.ok && (read.value.home !== home || read.value.job !== job)
    ? refuse('the assignment is for another job')
    : read
}

export function unisolatedText(host: SiteName): string {
  return (
    `${host} runs all of the owner's tasks under one account without a sandbox, so the user of one ` +
    "machine can reach the others and that account's files; the owner can rent with --require " +
    `'sandbox != "none"', or accept this with --shared-account`
  )
}
