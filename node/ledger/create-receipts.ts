// Makes receipts for a peer: proofs that its statements are in our log, all under one signed head,
// with as many in a message as fit. Invariant: memory is that of one message.

import type { SiteName } from '../../protocol/base/ids.ts'
import type { ReceiptNumber } from '../../protocol/machine/model/log-records.ts'
import { receiptsPerMessage, type MessageOf } from '../../protocol/machine/model/messages.ts'
import { numberKey } from '../../protocol/rules/ledger/tables.ts'
import type { LiveLog } from './live-log.ts'

/** Statements that are not in our log are left out. Throws the errors of the log. */
export async function* receiptMessages(
  log: Pick<LiveLog, 'self' | 'checkpoint' | 'indexOf' | 'receipt'>,
  asked: { readonly to: SiteName; readonly numbers: readonly ReceiptNumber[] },
): AsyncGenerator<MessageOf<'receipts'>, undefined> {
  const { note } = await log.checkpoint()
  let proofs: MessageOf<'receipts'>['proofs'][number][] = []
  for (const { e, n } of asked.numbers) {
    const index = await log.indexOf(numberKey(asked.to, log.self, { e, n }))
    const proof = index === undefined ? undefined : await log.receipt(index, note)
    if (proof !== undefined) proofs.push({ e, n, proof })
    if (proofs.length < receiptsPerMessage) continue
    yield { kind: 'receipts', proofs }
    proofs = []
  }
  if (proofs.length > 0) yield { kind: 'receipts', proofs }
}
