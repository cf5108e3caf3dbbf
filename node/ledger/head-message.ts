// Builds the response to a witness: the newest checkpoint, signed after the mark was raised, with
// consistency proofs from the checkpoints that the witness has stored.

import { toHex } from '../../protocol/base/crypto.ts'
import type { MessageOf } from '../../protocol/machine/model/messages.ts'
import type { LiveLog, SignedHead } from './live-log.ts'

/**
 * Builds the message for `signed`, or for the newest head. The sizes in `held` must not exceed that
 * of the newest head; 0 means none. Propagates errors from `log`.
 */
export async function headMessage(
  log: LiveLog,
  held: { readonly known: number; readonly also: number },
  signed?: SignedHead,
): Promise<MessageOf<'head'>> {
  const { head, note } = signed ?? (await log.checkpoint())
  const to = head.frontier.size
  const proofFrom = async (from: number): Promise<string[]> =>
    (await log.consistencyProof({ from, to })).map(toHex)
  return {
    kind: 'head',
    note,
    from: held.known,
    proof: await proofFrom(held.known),
    also: held.also,
    also_proof: await proofFrom(held.also),
  }
}

/**
 * Returns the size of a head that this site signed but whose root is not in its tree; undefined if
 * there is none.
 */
export async function deniedHead(
  log: Pick<LiveLog, 'rootAt'>,
  roots: readonly { readonly size: number; readonly root: string }[],
): Promise<number | undefined> {
  for (const { size, root } of roots) {
    if (toHex(await log.rootAt(size)) !== root) return size
  }
  return undefined
}
