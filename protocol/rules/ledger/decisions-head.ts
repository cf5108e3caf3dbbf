// Signs and checks a site's statement of which decisions it has [GOVERN-11]. Decisions are outside
// the log, so the checkpoint does not reveal that some are missing.
//
// Invariant: a head stays true when decisions and consents are added, so it is written after them
// and read before them.

import { sha256Hex } from '../../base/crypto.ts'
import { parseSealed, seal, verifySealed } from '../../base/envelope.ts'
import type { Signer, Verifier } from '../../base/note.ts'
import { hash, integer, record, shaped, unshape, type Shaped } from '../../base/shape.ts'
import { plural } from '../../base/units.ts'
import type { Decision } from './tables.ts'

/** The name of the file in an export, and the kind of its note. */
export const decisionsHeadName = 'decided'
export const decisionsHeadBytesMax = 1024

const tally = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
const headShape = record({ entries: tally, count: tally, ids: hash(), consents: tally })
type DecisionsHead = Shaped<typeof headShape>

/** @param entries the size of the log's newest checkpoint */
export function sealDecisionsHead(
  decisions: readonly Decision[],
  entries: number,
  log: Signer,
): string {
  return seal(decisionsHeadName, unshape({ entries, ...totalsOf(decisions) }), log).note
}

/** Returns undefined unless the note is well-formed and signed with the log key. */
export function readDecisionsHead(note: string, log: Verifier): DecisionsHead | undefined {
  const sealed = parseSealed(note, { bytesMax: decisionsHeadBytesMax })
  if (!sealed.ok || sealed.value.kind !== decisionsHeadName) return undefined
  const head = shaped(headShape, sealed.value.body)
  return head.ok && verifySealed(sealed.value, log) ? head.value : undefined
}

/** Returns what the verified decisions lack. */
export function whyIncomplete(
  head: DecisionsHead,
  decisions: readonly Decision[],
): string | undefined {
  const { count, ids, consents } = totalsOf(decisions.slice(0, head.count))
  if (count < head.count)
    return `decisions are missing: the site has adopted ${head.count}, but the export has ${count}`
  if (ids !== head.ids) return 'the decisions are not those that the site has adopted'
  if (consents >= head.consents) return undefined
  return `the decisions lack ${plural(head.consents - consents, 'vote')} that the site has recorded`
}

function totalsOf(decisions: readonly Decision[]): Omit<DecisionsHead, 'entries'> {
  return {
    count: decisions.length,
    ids: sha256Hex(decisions.map(({ id }) => id).join('')),
    consents: decisions.flatMap(({ consents = [] }) => consents).length,
  }
}
