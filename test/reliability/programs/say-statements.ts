// Opens a ledger as a starting daemon does, issues statements in one commit each, and raises the
// mark after every second one. Reports each write on standard output once it is durable. Starts
// when standard input delivers a byte or is closed.
//
//   say-statements.ts DIRECTORY FIRST_LIMIT COUNT FILLER_BYTES

import { readSync, writeSync } from 'node:fs'
import { StoreError } from '../../../node/store/store-error.ts'
import { openWriter, toldLine } from '../writer.ts'

const [directory = '', first, count, fillerBytes] = process.argv.slice(2)

async function main(): Promise<void> {
  writeSync(1, 'ready\n')
  readSync(0, Buffer.alloc(1))
  const writer = await openWriter(directory)
  const tell = (kind: 'committed' | 'marked'): void =>
    void writeSync(1, toldLine({ kind, ...writer.head() }))
  tell('committed')
  for (let turn = 0; turn < Number(count); turn++) {
    await writer.say(Number(first) + turn, Number(fillerBytes))
    tell('committed')
    if (turn % 2 === 0) continue
    writer.mark()
    tell('marked')
  }
  await writer.close()
}

try {
  await main()
} catch (error) {
  if (!(error instanceof StoreError)) throw error
  process.stderr.write(`${error.code}: ${error.message}\n`)
  // Exits without closing the store, so that only what is already on disk remains.
  process.exit(3)
}
