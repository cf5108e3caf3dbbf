// Verifies the checksums of the records of all tables, one page at a time.

import type { Database } from '../database.ts'
import { damageAt, isSealed } from '../sealed-record.ts'
import { storeError } from '../store-error.ts'
import { isCorrupt, unknownDamage, type Damage, type Scan } from './damage.ts'

const pageSize = 2_000
const afterAllKeys = '\u{10ffff}'

export function recordScan(database: Database): Scan {
  return async (cursor) => {
    await using iterator = await database.iterate({ gt: cursor })
    const damage: Damage[] = []
    let next: string | undefined
    try {
      // A damaged key may have any value, so only an intact one can be the cursor.
      while (next === undefined && damage.length < pageSize) {
        const page = await iterator.nextv(pageSize)
        if (page.length === 0) break
        for (const [key, value] of page) {
          if (isSealed(key, value)) next = key
          else damage.push(damageAt(key))
        }
      }
      // An iterator skips unreadable blocks, and reports them only at its end.
      iterator.seek(afterAllKeys)
      await iterator.nextv(1)
    } catch (cause) {
      const error = storeError(cause, 'checking the database')
      if (!isCorrupt(error)) throw error
      damage.push(unknownDamage)
    }
    return { damage, next }
  }
}
