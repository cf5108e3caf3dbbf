// Forges exports with the real keys of their site, so that each is valid when verified alone.

import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { readKeys } from '../../../node/site/identity.ts'
import { formatCheckpoint } from '../../../protocol/base/checkpoint.ts'
import { toHex } from '../../../protocol/base/crypto.ts'
import { seal } from '../../../protocol/base/envelope.ts'
import { append, emptyFrontier, root } from '../../../protocol/base/merkle.ts'
import { signNote } from '../../../protocol/base/note.ts'
import {
  encodeBundle,
  encodeTile,
  tilePath,
  tilesFor,
  tileWidth,
} from '../../../protocol/base/tiles.ts'
import { stateOf } from '../../../protocol/rules/ledger/snapshot.ts'
import { isBetween, noteOf, parseEntry, type Entry, type Export } from './statements.ts'

export interface Forgery {
  readonly honest: Export
  /** The data directory with the site's keys. */
  readonly directory: string
  readonly victim: string
  /** The end of the audited period, which the forged statement precedes. */
  readonly untilEpochMs: number
  readonly target: string
}

/** Adds a minute to a usage, at one credit per second. Returns the original statement. */
export function forgeCharge(forgery: Forgery): Entry {
  const { before, entry, after } = cutAt(forgery, 'usage')
  const raised = signAgain(forgery, entry, {
    core_s: Number(entry.body['core_s']) + 60,
    amount: String(Number(entry.body['amount']) + 60_000_000),
  })
  writeExport(forgery, [...before, raised, ...after])
  return entry
}

/** Omits the statements of the pair from an acceptance on, and returns that acceptance. */
export function hideStatements(forgery: Forgery, time: 'true' | 'backdated'): Entry {
  const { before, entry, after } = cutAt(forgery, 'accept')
  writeExport(forgery, [...before, ...after], time === 'true' ? undefined : entry.body.at)
  return entry
}

/** Halves the site's debt in the book of its snapshot. Returns the original statement. */
export function falsifySnapshot(forgery: Forgery): Entry {
  const { honest, victim, target } = forgery
  const snapshot = honest.entries.findLast(
    ({ kind, body }) => kind === 'snapshot' && body.from === honest.site,
  )!
  const name = `snapshot/${snapshot.body['size']}`
  const book = readFileSync(join(honest.path, name), 'utf8').replace(
    new RegExp(`(?<=^\\["accounts","${victim}>${honest.site}".*"posted":")\\d+`, 'm'),
    (posted) => String(BigInt(posted) / 2n),
  )
  const state = stateOf(book.trimEnd().split('\n'))
  const newSids = new Map<unknown, string>()
  const entries = honest.entries.map((entry) => {
    const prev = newSids.get(entry.body['prev'])
    if (entry !== snapshot && prev === undefined) return entry
    const forged = signAgain(forgery, entry, prev === undefined ? { state } : { prev })
    newSids.set(entry.sid, forged.sid)
    return forged
  })
  writeExport(forgery, entries)
  writeFileSync(join(target, name), book)
  return snapshot
}

/** `after` omits the pair's later statements, because they depend on `entry`. */
function cutAt({ honest: { site, entries }, victim, untilEpochMs }: Forgery, wanted: string) {
  const index = entries.findLastIndex(
    ({ kind, body }) => kind === wanted && body.to === victim && body.at < untilEpochMs,
  )
  return {
    before: entries.slice(0, index),
    entry: entries[index]!,
    after: entries.slice(index).filter((entry) => !isBetween(entry, site, victim)),
  }
}

function signAgain(
  { directory }: Forgery,
  { kind, body }: Entry,
  changes: Record<string, string | number>,
): Entry {
  const key = readKeys(directory, ['statement']).statement
  const name = `${body.from}/gridnode/s${body['e']}`
  return parseEntry(seal(kind, { ...body, ...changes }, { name, key }).note)
}

function writeExport(
  { honest, directory, target }: Forgery,
  entries: readonly Entry[],
  at = noteOf(honest, 'exported').at,
): void {
  cpSync(honest.path, target, { recursive: true })
  rmSync(join(target, 'tile'), { recursive: true })
  const rootHash = writeTiles(
    target,
    entries.map(({ note }) => Buffer.from(note)),
  )
  const size = entries.length
  const origin = readFileSync(join(target, 'checkpoint'), 'utf8').split('\n')[0]!
  const log = { name: origin, key: readKeys(directory, ['log']).log }
  const time = { ...noteOf(honest, 'exported'), entries: size, root: toHex(rootHash), at }
  const files = {
    checkpoint: signNote(formatCheckpoint({ origin, size, rootHash }), log),
    decided: seal('decided', { ...noteOf(honest, 'decided'), entries: size }, log).note,
    exported: seal('exported', time, log).note,
  }
  for (const [name, note] of Object.entries(files)) writeFileSync(join(target, name), note)
}

/** Returns the root hash. */
function writeTiles(target: string, leaves: readonly Uint8Array[]): Uint8Array {
  const nodes = new Map<string, Uint8Array>()
  let frontier = emptyFrontier
  for (const leaf of leaves) {
    const grown = append(frontier, leaf)
    for (const { level, index, hash } of grown.nodes) nodes.set(`${level}/${index}`, hash)
    frontier = grown.frontier
  }
  const pruned = join(target, 'pruned')
  const prunedBelow = existsSync(pruned) ? Number(readFileSync(pruned, 'utf8')) : 0
  for (const tile of tilesFor({ from: 0, size: leaves.length })) {
    const first = tile.index * tileWidth
    if (tile.level === 'entries' && first < prunedBelow) continue
    const path = join(target, tilePath(tile))
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(
      path,
      tile.level === 'entries'
        ? encodeBundle(leaves.slice(first, first + tile.width))
        : encodeTile(tile, (level, index) => nodes.get(`${level}/${index}`)!),
    )
  }
  return root(frontier)
}
