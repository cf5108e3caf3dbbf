// Serves this site's Merkle log from the database while the daemon runs: signed checkpoints, tiles,
// entries and proofs.
//
// Invariants: a head is signed only after it is durable and the high-water mark
// (node/store/high-water-mark.ts) has been raised to it. Signing is serialized, so the mark never
// decreases. Each size is signed once. Nothing beyond the newest signed head is published. A
// quarantined daemon signs nothing.

import { createReadStream } from 'node:fs'
import { readFile, stat } from 'node:fs/promises'
import { assert } from '../../protocol/base/assert.ts'
import { formatCheckpoint, parseCheckpoint } from '../../protocol/base/checkpoint.ts'
import { withSignatureLines } from '../../protocol/base/cosignature.ts'
import { toHex, type KeyPair } from '../../protocol/base/crypto.ts'
import type { Hash, SiteName } from '../../protocol/base/ids.ts'
import { consistencyProof, frontierAt, inclusionProof, root } from '../../protocol/base/merkle.ts'
import { parseNote, signNote, verifyNote, type OpenNote } from '../../protocol/base/note.ts'
import { parseTilePath, tileWidth, type Tile } from '../../protocol/base/tiles.ts'
import { formatTlogProof } from '../../protocol/base/tlog-proof.ts'
import type { ExportMoment } from '../../protocol/machine/ledger/export-moment.ts'
import { decisionsHeadName, sealDecisionsHead } from '../../protocol/rules/ledger/decisions-head.ts'
import { decisionsName, decisionsText } from '../../protocol/rules/ledger/decisions.ts'
import { sealExportTime } from '../../protocol/rules/ledger/export-time.ts'
import { logOrigin } from '../../protocol/rules/ledger/statement.ts'
import { entryKey, type LedgerHead } from '../../protocol/rules/ledger/tables.ts'
import { markOf, raiseMarkTo, readMark } from '../store/high-water-mark.ts'
import { prunedName, snapshotsName, type ExportHead } from '../store/ledger-export.ts'
import type { Store } from '../store/level.ts'
import { cachingNodes, prunedBelow, readTile, withNodes } from '../store/log-tiles.ts'
import type { SnapshotFiles } from '../store/snapshot-files.ts'
import { StoreError } from '../store/store-error.ts'
import { storedDecisions } from '../store/stored-decisions.ts'
import { clock } from '../system/clock.ts'
import { Failure } from '../system/failure.ts'

export interface LiveLogParts {
  readonly store: Pick<Store, 'get' | 'range'>
  readonly logKey: KeyPair
  readonly markPath: string
  /**
   * Returns the reason why the daemon may not issue anything, or undefined. Checked before each
   * signature.
   */
  quarantined(): string | undefined
  /** Whether the daemon has yet to confirm that its database is current [DELIVER-8]. */
  early?(): boolean
  /** Without it, exports are not dated. */
  moment?(): ExportMoment
  /** Returns the witnesses' signature lines for the checkpoint with this size and text. */
  cosignatures?(head: { readonly size: number; readonly text: string }): readonly string[]
  readonly snapshots?: Pick<SnapshotFiles, 'sizes' | 'pathOf'>
}

/** A head that may be published. */
export interface SignedHead {
  readonly head: LedgerHead
  /** The checkpoint with the log's signature, and the known cosignatures. */
  readonly note: string
}

export interface LogFile {
  readonly kind: 'checkpoint' | 'text' | 'tile' | 'entries'
  readonly bytes: Uint8Array
}

/**
 * Every method may throw a StoreError: CORRUPT, STORE_FAILED; signing also QUARANTINE, DISK_FULL.
 */
export interface LiveLog {
  readonly self: SiteName
  readonly origin: string
  /** Raises the high-water mark to the newest head and signs it. */
  checkpoint(): Promise<SignedHead>
  /** [AUDIT-2] Like `checkpoint`, with the signed time until which the head is complete. */
  exportHead(): Promise<ExportHead>
  /** Returns the size of the newest signed head, up to which other sites may know the log. */
  sizeShown(): number
  /** Returns a leaf, which is a signed note; undefined if it is beyond the end or was pruned. */
  entry(index: number): Promise<string | undefined>
  /** Returns the index of a statement, given the key of its number in the ledger's tables. */
  indexOf(number: string): Promise<number | undefined>
  /** Here and below, the caller must ensure that sizes do not exceed that of the durable head. */
  rootAt(size: number): Promise<Uint8Array>
  inclusionProof(at: { readonly index: number; readonly size: number }): Promise<Uint8Array[]>
  consistencyProof(at: { readonly from: number; readonly to: number }): Promise<Uint8Array[]>
  /** Returns undefined for a tile that no signed head covers. */
  tile(tile: Tile): Promise<Uint8Array | undefined>
  /**
   * Returns `checkpoint`, `tile/…` or `tile/entries/…`, as named by tlog-tiles. A pruned log also
   * has `pruned`, `snapshot/<size>` and `snapshot/<size>/<part>`. Throws a Failure `too-large` for
   * a whole snapshot over 4 MiB.
   */
  file(path: string): Promise<LogFile | undefined>
  /**
   * Returns a tlog-proof of the entry under the newest head, or under an older head of this log
   * (which may have more cosignatures). Undefined if that head does not include the entry.
   */
  receipt(index: number, under?: string): Promise<string | undefined>
}

const commitMsMax = 60_000
const commitPollMs = 10
const checkpointBytesMax = 16 * 1024
/** The largest file that a peer accepts. */
export const textBytesMax = 4 * 1024 * 1024
/** The last part of a snapshot is shorter, and may be empty. */
export const snapshotPartBytes = 1024 * 1024

/** Opens the log. Throws a StoreError CORRUPT if there is no ledger or the mark is damaged. */
export async function openLiveLog(parts: LiveLogParts): Promise<LiveLog> {
  const { store } = parts
  const first = await readHead(store)
  const origin = originOf(first)
  const signing = openSigning(parts, origin)
  const nodes = cachingNodes(store)
  /** A batch of receipts shares its checkpoint, which is verified once. */
  let verified: ({ readonly text: string } & ReturnType<typeof openOwn>) | undefined
  const live: LiveLog = {
    self: first.site,
    origin,
    checkpoint: () => signing.newest(),
    async exportHead() {
      const moment = parts.moment?.()
      const deadline = clock.deadline(commitMsMax)
      let signed = await signing.newest()
      if (!moment) return signed
      // Statements with earlier dates may still be awaiting their commit.
      while (signed.head.frontier.size < moment.entries) {
        if (deadline.aborted)
          throw new StoreError('STORE_FAILED', 'timed out waiting for a write to the database')
        await clock.sleep(commitPollMs)
        signed = await signing.newest()
      }
      const { frontier } = signed.head
      const time = { ...moment, entries: frontier.size, root: toHex(root(frontier)) as Hash }
      return { ...signed, time: sealExportTime(time, { name: origin, key: parts.logKey }) }
    },
    sizeShown: () => signing.sizeShown(),
    async entry(index) {
      const note = await store.get('ledgerEntries', entryKey(index))
      return typeof note === 'string' ? note : undefined
    },
    async indexOf(number) {
      const index = await store.get('ledgerNumbers', number)
      return typeof index === 'number' ? index : undefined
    },
    rootAt: (size) => withNodes(nodes, (nodeAt) => root(frontierAt(size, nodeAt))),
    inclusionProof: ({ index, size }) =>
      withNodes(nodes, (nodeAt) => inclusionProof(index, size, nodeAt)),
    consistencyProof: ({ from, to }) =>
      withNodes(nodes, (nodeAt) => consistencyProof(from, to, nodeAt)),
    async tile(tile) {
      return isWithin(tile, signing.sizeShown()) ? readTile(store, tile) : undefined
    },
    async file(path) {
      if (path === 'checkpoint') {
        if (parts.early?.()) {
          throw new StoreError(
            'EARLY',
            'the daemon has just started; its checkpoint will be available shortly',
          )
        }
        const { note } = await signing.newest()
        return { kind: 'checkpoint', bytes: Buffer.from(note) }
      }
      const text = await (path === decisionsHeadName
        ? signing.decisionsHead()
        : textFile(parts, path))
      if (text !== undefined) return { kind: 'text', bytes: Buffer.from(text) }
      const tile = parseTilePath(path)
      const bytes = tile && (await live.tile(tile))
      return bytes && { kind: tile.level === 'entries' ? 'entries' : 'tile', bytes }
    },
    async receipt(index, under) {
      const text = under ?? (await signing.newest()).note
      if (verified?.text !== text) verified = { text, ...openOwn(parts, origin, text) }
      const note = verified
      const { size } = note.checkpoint
      if (!Number.isSafeInteger(index) || index < 0 || index >= size) return undefined
      const hashes = await live.inclusionProof({ index, size })
      return formatTlogProof({ index, hashes, note: note.open })
    },
  }
  return live
}

/**
 * Returns the decisions, or a file from which a reader of a pruned log starts. They are not part of
 * tlog-tiles.
 */
async function textFile(
  { store, snapshots }: LiveLogParts,
  path: string,
): Promise<string | Uint8Array | undefined> {
  if (path === decisionsName) return decisionsText(await storedDecisions(store)) || undefined
  const below =
    path === prunedName || path.startsWith(`${snapshotsName}/`) ? await prunedBelow(store) : 0
  if (below === 0) return undefined
  if (path === prunedName) return `${below}\n`
  const [, digits, part] = /^\w+\/(\d+)(?:\/(\d{1,6}))?$/.exec(path) ?? []
  const size = Number(digits)
  const file = snapshots?.sizes().includes(size) ? snapshots.pathOf(size) : undefined
  if (file === undefined) return undefined
  if (part !== undefined) {
    const start = Number(part) * snapshotPartBytes
    const stream = createReadStream(file, { start, end: start + snapshotPartBytes - 1 })
    return Buffer.concat((await stream.toArray()) as Buffer[])
  }
  if ((await stat(file)).size <= textBytesMax) return readFile(file, 'utf8')
  // An auditor would take a pruned log without its snapshot for a broken one.
  throw new Failure(
    'too-large',
    `${path} exceeds the ${textBytesMax / 2 ** 20} MiB that a daemon serves; ask the site for an ` +
      'export (gridnode billing ledger export), and check it with gridnode audit verify',
  )
}

interface Signing {
  newest(): Promise<SignedHead>
  decisionsHead(): Promise<string>
  sizeShown(): number
}

function openSigning(parts: LiveLogParts, origin: string): Signing {
  const { logKey, markPath } = parts
  const marked = readMark(markPath)
  let shown = marked?.origin === origin ? marked.size : 0
  let last: { readonly head: LedgerHead; readonly text: string; readonly note: string } | undefined
  let tail: Promise<unknown> = Promise.resolve()

  /** Public statements also raise the mark, possibly while an older head is being read. */
  const newestHead = async (): Promise<LedgerHead> => {
    for (let head = await readHead(parts.store); ;) {
      const mark = readMark(markPath)
      if (mark?.origin !== origin || mark.size <= head.frontier.size) return head
      const again = await readHead(parts.store)
      if (again.frontier.size === head.frontier.size) return again
      head = again
    }
  }
  const sign = async (): Promise<SignedHead> => {
    requireNotQuarantined(parts)
    const head = await newestHead()
    if (originOf(head) !== origin) {
      throw new StoreError(
        'QUARANTINE',
        `the log origin changed from ${origin} to ${originOf(head)}; restart the daemon`,
      )
    }
    const { size } = head.frontier
    if (last?.head.frontier.size !== size) {
      const text = formatCheckpoint({ origin, size, rootHash: root(head.frontier) })
      // Checks again, because the state may have changed during the read.
      requireNotQuarantined(parts)
      raiseMarkTo(markPath, markOf(head))
      last = { head, text, note: signNote(text, { name: origin, key: logKey }) }
      shown = Math.max(shown, size)
    }
    requireNotQuarantined(parts)
    const lines = parts.cosignatures?.({ size, text: last.text }) ?? []
    return { head: last.head, note: cosigned(last.note, lines) }
  }
  return {
    newest() {
      const turn = tail.then(sign)
      tail = turn.catch(() => undefined)
      return turn
    },
    async decisionsHead() {
      const decisions = await storedDecisions(parts.store)
      requireNotQuarantined(parts)
      return sealDecisionsHead(decisions, shown, { name: origin, key: logKey })
    },
    sizeShown: () => shown,
  }
}

function cosigned(note: string, lines: readonly string[]): string {
  if (lines.length === 0) return note
  const whole = withSignatureLines(note, lines)
  assert(whole.ok, 'stored cosignatures are valid signature lines')
  return whole.value
}

function requireNotQuarantined({ quarantined }: LiveLogParts): void {
  const why = quarantined()
  if (why !== undefined) {
    throw new StoreError('QUARANTINE', `cannot sign a checkpoint: ${why}`)
  }
}

/** Parses a checkpoint of this log, signed by this process or an earlier one. */
function openOwn(
  { logKey }: LiveLogParts,
  origin: string,
  note: string,
): { readonly open: OpenNote; readonly checkpoint: { readonly size: number } } {
  const open = parseNote(note, { bytesMax: checkpointBytesMax })
  const checkpoint = open.ok ? parseCheckpoint(open.value.text) : open
  assert(
    open.ok &&
      checkpoint.ok &&
      verifyNote(open.value, {
        name: origin,
        publicKey: logKey.publicKey,
      }),
    `a receipt refers to a checkpoint signed by ${origin}`,
  )
  return { open: open.value, checkpoint: checkpoint.value }
}

async function readHead(store: Pick<Store, 'get'>): Promise<LedgerHead> {
  const head = (await store.get('ledgerHead', 'head')) as LedgerHead | undefined
  if (!head) throw new StoreError('CORRUPT', 'the database has no ledger')
  return head
}

function originOf({ site, federation, epoch }: LedgerHead): string {
  return logOrigin(site, federation, epoch)
}

/** Whether a tree of `size` has every node or entry of the tile. */
function isWithin({ level, index, width }: Tile, size: number): boolean {
  let count = size
  for (let at = 0; level !== 'entries' && at < level; at++) {
    count = (count - (count % tileWidth)) / tileWidth
  }
  return index * tileWidth + width <= count
}
