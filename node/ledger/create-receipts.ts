// Creates receipts for a peer: inclusion proofs for its statements in the local ledger, all under
// one signed checkpoint, batched into messages. Invariant: at most one message is in memory.

import type { SiteName } from '../../protocol/base/ids.ts'
import type { ReceiptNumber } from '../../protocol/machine/model/log-records.ts'
import { receiptsPerMessage, type MessageOf } from '../../protocol/machine/model/messages.ts'
import { numberKey } from '../../protocol/rules/ledger/tables.ts'
import type { LiveLog } from './live-log.ts'

/**
 * Yields the receipt messages, skipping statements that are not in the ledger. Propagates errors
 * from `log`.
 */
export async function* receiptMessages(
  log: Pick<LiveLog, 'self' | 'checkpoint' | 'indexOf' | 'receipt'>,
  request: { readonly to: SiteName; readonly numbers: readonly ReceiptNumber[] },
): AsyncGenerator<MessageOf<'receipts'>, undefined> {
  const { note } = await log.checkpoint()
  const prove = async ({ e, n }: ReceiptNumber): Promise<MessageOf<'receipts'>['proofs']> => {
    const index = await log.indexOf(numberKey(request.to, log.self, { e, n }))
    const proof = index === undefined ? undefined : await log.receipt(index, note)
    return proof === undefined ? [] : [{ e, n, proof }]
  }
  for (let at = 0; at < request.numbers.length; at += receiptsPerMessage) {
    // On a busy daemon, sequential reads would fall behind the statements that arrive.
    const numbers = request.numbers.slice(at, at + receiptsPerMessage)
    const proofs = (await Promise.all(numbers.map(prove))).flat()
    if (proofs.length > 0) yield { kind: 'receipts', proofs }
  }
}
