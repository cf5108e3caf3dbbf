// Exports a ledger as a self-contained C2SP tlog-tiles directory: `checkpoint` (signed with the log
// key), `tile/<level>/…` and `tile/entries/…`.
//
// Invariants: a new directory appears atomically. An older export of the same log is extended, and
// stays valid throughout because its checkpoint follows the tiles. Only one tile is in memory at a
// time. The head is read once, and entries below its size never change.

import {
  createReadStream,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
} from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { formatCheckpoint, parseCheckpoint } from '../../protocol/base/checkpoint.ts'
import { sameBytes, type KeyPair } from '../../protocol/base/crypto.ts'
import { frontierAt, root } from '../../protocol/base/merkle.ts'
import { headBounds, parseNote, signNote, verifyNote } from '../../protocol/base/note.ts'
import { tilePath, tilesFor, tileWidth } from '../../protocol/base/tiles.ts'
import { decisionsHeadName, sealDecisionsHead } from '../../protocol/rules/ledger/decisions-head.ts'
import { decisionsName, decisionsText } from '../../protocol/rules/ledger/decisions.ts'
import { exportTimeName } from '../../protocol/rules/ledger/export-time.ts'
import { logOrigin } from '../../protocol/rules/ledger/statement.ts'
import type { LedgerHead } from '../../protocol/rules/ledger/tables.ts'
import { syncDirectory, writeSynced } from '../system/files.ts'
import type { Store } from './level.ts'
import { prunedBelow, readTile, withNodes } from './log-tiles.ts'
import type { SnapshotFiles } from './snapshot-files.ts'
import { StoreError, storeError } from './store-error.ts'
import { storedDecisions } from './stored-decisions.ts'

export interface Exported {
  readonly origin: string
  readonly size: number
  /** Number of files written by this call. */
  readonly files: number
}

export interface ExportHead {
  readonly head: LedgerHead
  /** The signed checkpoint. */
  readonly note: string
  /** The signed time of the export. */
  readonly time?: string
}

interface ExportOptions {
  /**
   * The head to export and its signed checkpoint. The default is the newest head, signed with the
   * log key.
   */
  readonly signed?: ExportHead
  readonly signal?: AbortSignal
  /** Snapshots of this log. */
  readonly snapshots?: Pick<SnapshotFiles, 'sizes' | 'pathOf'>
  /** Called after each file. */
  readonly onFile?: (done: { readonly files: number; readonly of: number }) => void
}

interface Job {
  readonly store: Pick<Store, 'get' | 'range'>
  readonly origin: string
  readonly head: LedgerHead
  readonly note: string
  readonly logKey: KeyPair
  readonly options: ExportOptions
}

const checkpointName = 'checkpoint'
/** File that contains the index of the first available entry, on one line. */
export const prunedName = 'pruned'
/** Directory of snapshots, named by their number of entries. */
export const snapshotsName = 'snapshot'

/**
 * Exports the ledger in `store` to `directory`, which must not exist or must contain an older
 * export of the same log. Throws a StoreError (EXPORT_REFUSED, CORRUPT, DISK_FULL, STORE_FAILED) or
 * the signal's reason.
 */
export async function exportLedger(
  store: Pick<Store, 'get' | 'range'>,
  logKey: KeyPair,
  directory: string,
  options: ExportOptions = {},
): Promise<Exported> {
  const target = resolve(directory)
  const head =
    options.signed?.head ?? ((await store.get('ledgerHead', 'head')) as LedgerHead | undefined)
  if (!head) throw new StoreError('EXPORT_REFUSED', 'there is no ledger yet: nothing to export')
  const origin = logOrigin(head.site, head.federation, head.epoch)
  const note = options.signed?.note ?? signHead(head, { origin, logKey })
  const job: Job = { store, origin, head, note, logKey, options }
  try {
    if (existsSync(target)) return await extendExport(job, directory)
    return await writeNew(job, target)
  } catch (error) {
    options.signal?.throwIfAborted()
    throw storeError(error, `exporting the ledger to ${directory}`)
  }
}

function signHead(
  { frontier }: LedgerHead,
  { origin, logKey }: { readonly origin: string; readonly logKey: KeyPair },
): string {
  const text = formatCheckpoint({ origin, size: frontier.size, rootHash: root(frontier) })
  return signNote(text, { name: origin, key: logKey })
}

async function writeNew(job: Job, target: string): Promise<Exported> {
  const partial = `${target}.partial`
  try {
    rmSync(partial, { recursive: true, force: true })
    mkdirSync(partial, { recursive: true })
    const exported = await writeFiles(job, partial, 0)
    renameSync(partial, target)
    syncDirectory(dirname(target))
    return exported
  } catch (error) {
    rmSync(partial, { recursive: true, force: true })
    throw error
  }
}

/** Extends an older export, which remains valid if this is interrupted. */
async function extendExport(job: Job, directory: string): Promise<Exported> {
  const target = resolve(directory)
  const from = await existingSize(job, directory)
  const exported = await writeFiles(job, target, from)
  // A reader of an older checkpoint may still request its partial tiles, so they stay until the
  // full tile exists.
  for (const tile of tilesFor({ from, size: exported.size })) {
    const partial = join(target, `${tilePath(tile)}.p`)
    if (tile.width === tileWidth) rmSync(partial, { recursive: true, force: true })
  }
  return exported
}

/**
 * Returns the number of entries in an existing export. Throws unless it is an export of this log.
 */
async function existingSize(
  { store, origin, head, logKey: { publicKey } }: Job,
  directory: string,
): Promise<number> {
  const refused = (what: string): StoreError =>
    new StoreError(
      'EXPORT_REFUSED',
      `${directory} already exists and ${what}; specify a new directory, or one that contains ` +
        `an export of ${origin}`,
    )
  const path = join(directory, checkpointName)
  if (!existsSync(path)) throw refused('contains no checkpoint')
  if (statSync(path).size > headBounds.bytesMax) throw refused('its checkpoint cannot be read')
  const note = parseNote(readFileSync(path, 'utf8'), headBounds)
  const checkpoint = note.ok ? parseCheckpoint(note.value.text) : note
  if (!note.ok || !checkpoint.ok) throw refused('its checkpoint cannot be read')
  const { origin: existingOrigin, size, rootHash } = checkpoint.value
  if (existingOrigin !== origin) throw refused(`is an export of ${existingOrigin}`)
  if (!verifyNote(note.value, { name: origin, publicKey })) {
    throw refused('its checkpoint is not signed by the key of this log')
  }
  if (size > head.frontier.size) {
    throw refused(`has ${size} entries, more than the ${head.frontier.size} of this ledger`)
  }
  const own = await withNodes(store, (nodeAt) => root(frontierAt(size, nodeAt)))
  if (!sameBytes(own, rootHash))
    throw refused(`its entries differ from the first ${size} of this ledger`)
  return size
}

/** Writes the files that an export of `from` entries lacks, and then the checkpoint and its time. */
async function writeFiles(
  { store, origin, head, note, logKey, options }: Job,
  directory: string,
  from: number,
): Promise<Exported> {
  const { size } = head.frontier
  // A later decision might need keys that the head does not cover.
  const decisions = await storedDecisions(store)
  const tiles = tilesFor({ from, size })
  const of = tiles.length + 1
  const directories = new Set<string>()
  for (const [files, tile] of tiles.entries()) {
    options.signal?.throwIfAborted()
    const path = tilePath(tile)
    const bytes = await readTile(store, tile)
    // The bundle was pruned locally. An older export retains its copy.
    if (!bytes) continue
    writeAtomically(join(directory, path), bytes)
    for (let at = dirname(path); at !== '.'; at = dirname(at)) directories.add(join(directory, at))
    options.onFile?.({ files: files + 1, of })
  }
  await writePruned(store, directory)
  if (decisions.length > 0)
    writeAtomically(join(directory, decisionsName), Buffer.from(decisionsText(decisions)))
  const decided = sealDecisionsHead(decisions, size, { name: origin, key: logKey })
  writeAtomically(join(directory, decisionsHeadName), Buffer.from(decided))
  await writeSnapshots(options, directory, size)
  for (const parent of directories) syncDirectory(parent)
  syncDirectory(directory)
  writeAtomically(join(directory, checkpointName), Buffer.from(note))
  syncDirectory(directory)
  // Beside the previous checkpoint, this file would show the export as truncated.
  if (options.signed?.time !== undefined) {
    writeAtomically(join(directory, exportTimeName), Buffer.from(options.signed.time))
    syncDirectory(directory)
  }
  options.onFile?.({ files: of, of })
  return { origin, size, files: of }
}

/** Writes the index of the first entry, if earlier ones were pruned. */
async function writePruned(store: Pick<Store, 'get'>, directory: string): Promise<void> {
  const below = await prunedBelow(store)
  const first = tilePath({ level: 'entries', index: 0, width: tileWidth })
  if (below === 0 || existsSync(join(directory, first))) return
  writeAtomically(join(directory, prunedName), Buffer.from(`${below}\n`))
}

async function writeSnapshots(
  { snapshots }: ExportOptions,
  directory: string,
  size: number,
): Promise<void> {
  for (const each of snapshots?.sizes() ?? []) {
    const path = join(directory, snapshotsName, String(each))
    const source = each > size || existsSync(path) ? undefined : snapshots?.pathOf(each)
    if (source === undefined) continue
    mkdirSync(dirname(path), { recursive: true })
    await writeFile(`${path}.new`, createReadStream(source), { mode: 0o644, flush: true })
    renameSync(`${path}.new`, path)
  }
  if (existsSync(join(directory, snapshotsName))) syncDirectory(join(directory, snapshotsName))
}

/** Writes a file atomically, replacing any leftover from an interrupted export. */
function writeAtomically(path: string, bytes: Uint8Array): void {
  mkdirSync(dirname(path), { recursive: true })
  writeSynced(`${path}.new`, bytes, { flag: 'w', mode: 0o644 })
  renameSync(`${path}.new`, path)
}
