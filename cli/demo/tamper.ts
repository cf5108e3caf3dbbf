// Forges a copy of an exported ledger by changing one byte in the amount of one entry.

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { decodeBundle, parseTilePath, tileWidth } from '../../protocol/base/tiles.ts'

interface Forgery {
  /** Index of the entry in the ledger. */
  readonly entry: number
  /** The entry's amount before and after the change, in microcredits. */
  readonly before: string
  readonly after: string
}

/** Changes one digit of the amount in the latest entry of this kind in an exported ledger. */
export function forge(directory: string, kind: string): Forgery {
  const entriesDirectory = join(directory, 'tile', 'entries')
  const bundles = readdirSync(entriesDirectory, { recursive: true, encoding: 'utf8' }).toSorted()
  for (const name of bundles.reverse()) {
    const tile = parseTilePath(`tile/entries/${name}`)
    if (!tile) continue
    const path = join(entriesDirectory, name)
    const bytes = readFileSync(path)
    const entries = decodeBundle(bytes, tile.width)
    if (!entries.ok) throw new Error(`invalid entry bundle ${path}`)
    const found = latestAmount(entries.value, kind)
    if (!found) continue
    const { position, amount } = found
    const offset = bytes.indexOf(entries.value[position]!) + amount.index
    const first = String.fromCharCode(bytes[offset]!)
    bytes[offset] = (first === '1' ? '2' : '1').charCodeAt(0)
    writeFileSync(path, bytes)
    const { text } = amount
    const after = (first === '1' ? '2' : '1') + text.slice(1)
    return { entry: tile.index * tileWidth + position, before: text, after }
  }
  throw new Error(`the ledger in ${directory} has no ${kind} entry with an amount`)
}

function latestAmount(
  entries: readonly Uint8Array[],
  kind: string,
):
  | {
      readonly position: number
      readonly amount: { readonly index: number; readonly text: string }
    }
  | undefined {
  for (const [position, entry] of [...entries.entries()].reverse()) {
    const text = Buffer.from(entry).toString('latin1')
    if (!text.startsWith(`gridnode/v1/${kind}\n`)) continue
    const amount = /"amount":"?([1-9][0-9]*)/.exec(text)
    if (!amount) continue
    const index = amount.index + amount[0].length - amount[1]!.length
    return { position, amount: { index, text: amount[1]! } }
  }
  return undefined
}
