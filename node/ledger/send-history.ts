// Reads the statements that another site has lost from the local ledger, and builds the message
// that returns them.

import type { Tables } from '../../protocol/base/tables.ts'
import { historyFor, type Reading } from '../../protocol/machine/ledger/history.ts'
import type { Effect } from '../../protocol/machine/model/effects.ts'
import type { MessageOf } from '../../protocol/machine/model/messages.ts'
import { viewOf } from '../loop/tables.ts'
import type { Store } from '../store/level.ts'

export async function historyMessage(
  store: Pick<Store, 'get'>,
  tables: Tables,
  request: Extract<Effect, { kind: 'sendHistory' }>,
): Promise<MessageOf<'history'>> {
  return read(historyFor(viewOf(tables), request), store)
}

async function read<T>(reading: Reading<T>, store: Pick<Store, 'get'>): Promise<T> {
  let next = reading.next()
  while (next.done !== true) next = reading.next(await store.get(next.value.table, next.value.key))
  return next.value
}
