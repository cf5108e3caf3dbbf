// The parsers of files that a disk may have damaged.

import { listedTables } from '../../node/store/damage/table-format.ts'
import { checkedJson, parseChecked } from '../../node/system/checked-json.ts'
import { requireThat } from './require-that.ts'
import type { Target } from './target.ts'

/** Its second record lists the table 5, and its third the table 8. */
const manifest = atob(
  'Vvm4+BwAAQEabGV2ZWxkYi5CeXRld2lzZUNvbXBhcmF0b3LeA9DTRwABAgYJAAMHBBAHAAW0ECMwMDA6Y29tbWl0LzAwMDAw' +
    'MDAwMDAwMDAwMDEBEAAAAAAAABUwMzM6YS5leGFtcGxlAQ8AAAAAAAAz8rTWSwABAgcJAAMJBLSlAgcACM+j5QEjMDAwOmNv' +
    'bW1pdC8wMDAwMDAwMDAwMDAwMDAxAB4AAAAAAAAVMjA0OmMuZXhhbXBsZQF/AAAAAAAA',
)

function checkManifest(input: string): void {
  try {
    const tables = [...listedTables(Buffer.from(input, 'latin1'))].join()
    requireThat(input === manifest ? tables === '5,8' : /^[58,]*$/.test(tables), `lists ${tables}`)
  } catch (error) {
    if (!(error instanceof RangeError) || input === manifest) throw error
  }
}

const record = { job: 'a', root: '/data', tasks: [1, 2] }

function checkRecord(input: string): void {
  const value = parseChecked(input)
  const hasChecksum = value && Object.hasOwn(JSON.parse(input) as object, 'checksum')
  requireThat(
    !hasChecksum || JSON.stringify(value) === JSON.stringify(record),
    'a change is noticed',
  )
}

export function storedTargets(): Target[] {
  return [
    {
      name: 'leveldb-manifest',
      cost: 1,
      bytes: true,
      seeds: () => [manifest],
      check: checkManifest,
    },
    { name: 'checked-json', cost: 1, seeds: () => [checkedJson(record)], check: checkRecord },
  ]
}
