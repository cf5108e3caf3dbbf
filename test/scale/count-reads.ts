// Counts the records that the code under test reads from a site's tables and from its database.

import { Level } from 'level'
import type { Tables } from '../../protocol/base/tables.ts'
import type { Context } from '../harness.ts'

let reads = 0

function* counted<T>(records: Iterable<T>): MapIterator<T> {
  for (const record of records) {
    reads++
    yield record
  }
}

class CountingMap extends Map<string, unknown> {
  override get(key: string): unknown {
    reads++
    return super.get(key)
  }
}
for (const name of ['keys', 'values', 'entries', Symbol.iterator] as const) {
  const scan = Map.prototype[name] as () => Iterable<unknown>
  Object.defineProperty(CountingMap.prototype, name, {
    value(this: Map<string, unknown>) {
      return counted(scan.call(this))
    },
  })
}

/** Returns the number of records that `work` reads. */
export async function readsOf(all: readonly Tables[], work: () => unknown): Promise<number> {
  for (const tables of all) {
    for (const records of tables.values()) Object.setPrototypeOf(records, CountingMap.prototype)
  }
  const before = reads
  await work()
  return reads - before
}

/** Also counts the records that any database in this process returns, until the test ends. */
export function countDatabaseReads(ctx: Context): void {
  type Method = (this: object, ...args: unknown[]) => unknown
  const prototype = Level.prototype as unknown as Record<string, Method>
  for (const name of ['_get', '_getSync', '_iterator']) {
    const real = prototype[name]!
    ctx.after(() => (prototype[name] = real))
    prototype[name] = function (...args) {
      const result = real.apply(this, args)
      reads++
      if (name !== '_iterator') return result
      const iterator = result as Record<string, Method>
      for (const step of ['_next', '_nextv']) {
        const next = iterator[step]!
        iterator[step] = async function (...options) {
          const found = await next.apply(this, options)
          reads += step === '_next' ? 1 : (found as unknown[]).length
          return found
        }
      }
      return iterator
    }
  }
}

/** Returns the names whose cost has grown by more than half of the number of added jobs. */
export function grown(
  [few, many]: readonly ReadonlyMap<string, number>[],
  added: number,
): readonly string[] {
  return [...many!].flatMap(([name, count]) =>
    count - (few!.get(name) ?? 0) > added / 2
      ? `${name}: ${few!.get(name) ?? 0}, then ${count}`
      : [],
  )
}
