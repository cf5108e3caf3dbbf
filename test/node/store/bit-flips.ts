// Damages the table files of a closed database, as a failing disk does.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { tableFiles } from '../../../node/store/damage/table-check.ts'
import {
  blockEntries,
  readFooter,
  readHandle,
  type BlockHandle,
} from '../../../node/store/damage/table-format.ts'
import { openUnchecked } from '../../../node/store/database.ts'
import { namespaceOf, storedKey } from '../../../node/store/keyspace.ts'

/** `value` and `key` flip a bit of one record, `block` one that makes its whole block unreadable. */
export type Harm = 'value' | 'key' | 'block' | 'zeros' | ((block: Buffer) => void)

export async function harm(
  database: string,
  [table, key]: readonly [string, string],
  how: Harm,
): Promise<void> {
  // Opening moves the write-ahead log into a table.
  await (await openUnchecked(database)).close()
  const stored = storedKey(namespaceOf(table), key)
  for (const name of (await tableFiles(database)).toReversed()) {
    const file = readFileSync(join(database, name))
    const footer = readFooter(file)
    for (const { value } of footer ? blockEntries(file, footer.index) : []) {
      const handle = readHandle(value)
      const at = [...blockEntries(file, handle)].findIndex((one) => String(one.key) === stored)
      if (at < 0) continue
      const block = file.subarray(handle.offset, handle.offset + handle.size + 1)
      if (typeof how === 'function') how(block)
      else if (how === 'zeros') block.fill(0)
      else if (how === 'block') block[handle.size]! ^= 4
      else flipIn(file, handle, at, how)
      return writeFileSync(join(database, name), file)
    }
  }
  throw new Error(`no table file has ${stored}`)
}

/** Blocks are compressed, so this tries bits until one changes only the given part. */
function flipIn(file: Buffer, handle: BlockHandle, at: number, part: 'key' | 'value'): void {
  const decode = (): { target: string; rest: string } | undefined => {
    try {
      const all = [...blockEntries(file, handle)]
      const rest = all.map(({ key, tag, value }, index) =>
        part === 'key' ? String(value) : `${String(key)}${tag}${index === at ? '' : String(value)}`,
      )
      return { target: String(all[at]?.[part]), rest: rest.join() }
    } catch {
      return undefined
    }
  }
  const before = decode()!
  for (let byte = handle.offset; byte < handle.offset + handle.size; byte++) {
    file[byte]! ^= 64
    const after = decode()
    if (after?.rest === before.rest && after.target !== before.target) return
    file[byte]! ^= 64
  }
  throw new Error(`no bit changes only the ${part}`)
}
