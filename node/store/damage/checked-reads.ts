// Reports all damage that the daemon's reads meet. A missing ledger entry or tree node is damage too,
// so that no reader takes it for a pruned one, or silently skips it.

import { entryKey } from '../../../protocol/rules/ledger/tables.ts'
import type { Store } from '../level.ts'
import { DamageError, isCorrupt, type Damage } from './damage.ts'
import { ledgerExtent, positionOf } from './ledger-check.ts'

type Reading = Pick<Store, 'get' | 'range'>

export function checkedReads(store: Reading, report: (damage: Damage) => void): Reading {
  const reported = (cause: unknown, place: Damage): unknown => {
    if (!isCorrupt(cause)) return cause
    const error = cause instanceof DamageError ? cause : new DamageError(place, cause)
    report(error.damage)
    return error
  }
  return {
    get: (table, key) =>
      getRequired(store, table, key).catch((error: unknown) => {
        throw reported(error, { table, key })
      }),
    async *range(table, from, to) {
      const isNumbered = positionOf({ table, key: from }) && positionOf({ table, key: to })
      try {
        yield* isNumbered ? numberedRange(store, table, { from, to }) : store.range(table, from, to)
      } catch (error) {
        throw reported(error, { table, key: '' })
      }
    },
  }
}

async function getRequired(store: Reading, table: string, key: string): Promise<unknown> {
  const value = await store.get(table, key)
  const position = value === undefined && positionOf({ table, key })
  if (!position) return value
  const isRequired = async (): Promise<boolean> => {
    const { first, end } = await requiredIndexes(store, table, position.level)
    return position.index >= first && position.index < end
  }
  if (!(await isRequired())) return undefined
  // The record may have been appended or pruned between the reads.
  const again = await store.get(table, key)
  if (again === undefined && (await isRequired())) throw new DamageError({ table, key })
  return again
}

/** Continues with point reads after a gap, because they find the repaired records of a bad block. */
async function* numberedRange(
  store: Reading,
  table: string,
  { from, to }: { readonly from: string; readonly to: string },
): AsyncIterable<readonly [string, unknown]> {
  const { level, index } = positionOf({ table, key: from })!
  const keyOf = (at: number): string => from.replace(/\d+$/, entryKey(at))
  let next = index
  try {
    for await (const record of store.range(table, from, to)) {
      if (record[0] !== keyOf(next)) break
      yield record
      next++
    }
  } catch (error) {
    if (!isCorrupt(error)) throw error
  }
  if (keyOf(next) >= to) return
  const { first, end } = await requiredIndexes(store, table, level)
  if (next < first) yield* store.range(table, keyOf(next), keyOf(first) < to ? keyOf(first) : to)
  for (next = Math.max(next, first); next < end && keyOf(next) < to; next++) {
    const key = keyOf(next)
    const value = await getRequired(store, table, key).catch((error: unknown) => {
      throw isCorrupt(error) ? new DamageError({ table, key }, error) : error
    })
    if (value !== undefined) yield [key, value]
  }
}

async function requiredIndexes(
  store: Reading,
  table: string,
  level: number,
): Promise<{ readonly first: number; readonly end: number }> {
  const { first, frontier } = await ledgerExtent(store)
  return {
    first: table === 'ledgerEntries' ? first : 0,
    end: Math.floor(frontier.size / 2 ** level),
  }
}
