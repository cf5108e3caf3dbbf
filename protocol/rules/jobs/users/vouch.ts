// Signs and verifies vouch notes, with which one key of a user authorizes another to enter the
// tasks of its jobs [LOGIN-4]. A host knows only the job's key, so it verifies a chain of notes.
//
// Invariant: a note is valid in one direction, for the jobs of one user at one home, until its
// expiry time.

import { seal } from '../../../base/envelope.ts'
import type { SiteName } from '../../../base/ids.ts'
import type { Signer } from '../../../base/note.ts'
import type { Outcome } from '../../../base/outcome.ts'
import {
  hex,
  integer,
  list,
  record,
  siteName,
  text,
  unshape,
  type Shaped,
} from '../../../base/shape.ts'
import { readSignedNote } from './signed-note.ts'
import { userPattern } from './user-note.ts'

export const vouchChainMax = 3
/** A note for an older key outlasts its signer by the longest walltime, as the signer's jobs may. */
export const vouchOutlastsMs = 366 * 86_400_000
const vouchBytesMax = 1_024

const vouchShape = record({
  user: text({ bytesMax: 64, pattern: userPattern }),
  home: siteName(),
  /** The signing key. */
  from: hex({ bytes: 32 }),
  /** The authorized key. */
  to: hex({ bytes: 32 }),
  until_ms: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
})
export type Vouch = Shaped<typeof vouchShape>

export const vouchesShape = list(text({ bytesMax: vouchBytesMax }), { max: vouchChainMax })

export function signVouch(vouch: Vouch, signer: Signer): string {
  return seal('vouch', unshape(vouch), signer).note
}

/** Verifies the signature. The caller must check the user, the home and the expiry time. */
export function readVouch(note: string): Outcome<Vouch, string> {
  const format = { kind: 'vouch', title: 'a vouch note', bytesMax: vouchBytesMax }
  return readSignedNote(note, { ...format, shape: vouchShape }, ({ from }) => from)
}

interface VouchChain {
  /** The job's key. */
  readonly from: string
  /** The requester's key. */
  readonly to: string
  readonly user: string
  readonly home: SiteName
  readonly nowMs: number
}

/** Returns whether the notes, in order, lead from one key to the other. A key needs none itself. */
export function isVouchedFor(notes: readonly string[], chain: VouchChain): boolean {
  if (notes.length > vouchChainMax) return false
  let key = chain.from
  for (const note of notes) {
    const read = readVouch(note)
    if (!read.ok) return false
    const { user, home, from, to, until_ms } = read.value
    if (from !== key || user !== chain.user || home !== chain.home || until_ms <= chain.nowMs) {
      return false
    }
    key = to
  }
  return key === chain.to
}
