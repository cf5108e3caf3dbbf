// Prunes the oldest entries of the ledger: checks the preconditions and deletes the entries. Hash
// tiles are never deleted, so every proof and checkpoint remains verifiable.
//
// Invariants: only complete bundles are deleted, and only after two mirrors were found to contain
// exactly these entries (checked against the local hash tiles), the newest of them is past the
// retention period, and the text of a later snapshot is stored. After a crash, deletion resumes
// later.

import { createReadStream, lstatSync, readFileSync, realpathSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { sameBytes } from '../../protocol/base/crypto.ts'
import { compareBytes, type SiteName } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { leafHash } from '../../protocol/base/merkle.ts'
import { decodeBundle, tilePath, tileWidth } from '../../protocol/base/tiles.ts'
import { unreconciledPeer } from '../../protocol/machine/ledger/daily.ts'
import {
  snapshotKey,
  type IssuedSnapshot,
  type PrunedRecord,
} from '../../protocol/machine/model/log-records.ts'
import { openStateHash } from '../../protocol/rules/ledger/snapshot.ts'
import { parseStatement } from '../../protocol/rules/ledger/statement.ts'
import { entryKey, type LedgerHead, type Reconciled } from '../../protocol/rules/ledger/tables.ts'
import type { Store } from '../store/level.ts'
import { readTile } from '../store/log-tiles.ts'
import type { SnapshotFiles } from '../store/snapshot-files.ts'
import { Problem } from '../system/failure.ts'

export interface PruneOptions {
  /** Index below which entries are pruned, rounded down to a bundle boundary. */
  readonly below: number
  /** Directories with exports of this log. */
  readonly mirrors: readonly string[]
  readonly retentionMs: number
  readonly nowEpochMs: number
}

/** The validated request that is passed to the state machine. */
interface Prunable {
  readonly below: number
  readonly snapshot: number
  readonly sites: readonly SiteName[]
}

const bundleBytesMax = tileWidth * (2 + limits.statementBytes)
const mirrorsMin = 2
const deletesPerCommit = 1_024

type Reading = Pick<Store, 'get' | 'range'>

/**
 * Checks the preconditions for pruning.
 *
 * @throws Problem `prune`, with the reason why the entries must be retained and the fix
 */
export async function examinePrune(
  store: Reading,
  snapshots: SnapshotFiles,
  options: PruneOptions,
): Promise<Prunable> {
  const below = options.below - (options.below % tileWidth)
  const head = (await store.get('ledgerHead', 'head')) as LedgerHead | undefined
  if (!head || below === 0 || below > head.frontier.size) {
    throw problem(
      `expected an index from ${tileWidth} (entries are pruned in bundles of ${tileWidth}) to ` +
        `${head?.frontier.size ?? 0} (the size of the ledger), got ` +
        String(options.below),
    )
  }
  const { snapshot, takenEpochMs } = await snapshotAbove(store, snapshots, below)
  const mirrors = mirrorPaths(options.mirrors)
  const pruned = (await store.get('pruned', 'own')) as PrunedRecord | undefined
  const sites = new Set<SiteName>()
  const reconciled = new Map<string, Reconciled>()
  for await (const [pair, record] of store.range('ledgerReconciled', '', '~')) {
    reconciled.set(pair, record as Reconciled)
  }
  let newestEpochMs = 0
  for (let first = pruned?.below ?? 0; first < below; first += tileWidth) {
    const entries = await mirrored(store, mirrors, first / tileWidth)
    for (const [at, entry] of entries.entries()) {
      const parsed = parseStatement(Buffer.from(entry).toString('utf8'))
      if (!parsed.ok) continue
      const { statement } = parsed.value
      // A date in the future is wrong, and the entry is at least as old as the snapshot.
      const epochMs = [statement.at, takenEpochMs].find((one) => one <= options.nowEpochMs)
      newestEpochMs = Math.max(newestEpochMs, epochMs ?? options.nowEpochMs)
      const logged = { site: head.site, index: first + at, statement }
      const peer = unreconciledPeer(logged, (pair) => reconciled.get(pair))
      if (peer !== undefined) sites.add(peer)
    }
  }
  const ageMs = options.nowEpochMs - newestEpochMs
  if (ageMs < options.retentionMs) {
    throw problem(
      `the newest entry below ${below} is ${days(ageMs)} days old, but entries are retained ` +
        `for ${days(options.retentionMs)} days (ledger.retention)`,
    )
  }
  return { below, snapshot, sites: [...sites].sort(compareBytes) }
}

/** Returns the lowest snapshot at or above `below` whose text is stored locally. */
async function snapshotAbove(
  store: Reading,
  snapshots: SnapshotFiles,
  below: number,
): Promise<{ readonly snapshot: number; readonly takenEpochMs: number }> {
  for (const size of snapshots.sizes().filter((one) => one >= below)) {
    const issued = (await store.get('snapshots', snapshotKey(size))) as IssuedSnapshot | undefined
    const path = snapshots.pathOf(size)
    if (issued && path && (await stateOfFile(path)) === issued.state) {
      return { snapshot: size, takenEpochMs: issued.epochMs }
    }
  }
  throw problem(
    `there is no snapshot at or above entry ${below}; create one with: gridnode billing ledger snapshot`,
  )
}

async function stateOfFile(path: string): Promise<string> {
  const hash = openStateHash()
  let rest = ''
  for await (const chunk of createReadStream(path, 'utf8')) {
    const lines = `${rest}${chunk as string}`.split('\n')
    rest = lines.pop() ?? ''
    for (const line of lines) hash.add(line)
  }
  return rest === '' ? hash.state() : ''
}

function mirrorPaths(directories: readonly string[]): string[] {
  const paths = new Set(
    directories.map((directory) => {
      try {
        return realpathSync(directory)
      } catch (cause) {
        throw problem(`cannot read mirror ${directory}`, cause)
      }
    }),
  )
  if (paths.size >= mirrorsMin) return [...paths]
  throw problem(
    `expected ${mirrorsMin} mirrors in different directories, got ${paths.size}; create them ` +
      'with: gridnode billing ledger export DIR',
  )
}

/**
 * Returns the entries of a bundle, after checking every mirror's copy against the local hash tile.
 */
async function mirrored(
  store: Reading,
  mirrors: readonly string[],
  index: number,
): Promise<Uint8Array[]> {
  const own = await readTile(store, { level: 0, index, width: tileWidth })
  const path = tilePath({ level: 'entries', index, width: tileWidth })
  let entries: Uint8Array[] = []
  for (const mirror of mirrors) {
    const bundle = decodeBundle(readMirror(mirror, path), tileWidth)
    if (!bundle.ok) throw problem(`${join(mirror, path)}: ${bundle.refusal.detail}`)
    const hashes = Buffer.concat(bundle.value.map(leafHash))
    if (!own || !sameBytes(hashes, own)) {
      throw problem(`the entries in ${join(mirror, path)} do not match this ledger`)
    }
    entries = bundle.value
  }
  return entries
}

function readMirror(mirror: string, path: string): Uint8Array {
  const file = join(mirror, path)
  try {
    if (!lstatSync(file).isFile() || statSync(file).size > bundleBytesMax) {
      throw new Error('not an entry bundle')
    }
    return readFileSync(file)
  } catch (cause) {
    throw problem(`the mirror lacks ${file}; export the ledger there again before pruning`, cause)
  }
}

/** Deletes the entries below an index from the database, in commits of bounded size. */
export async function dropEntries(
  store: Pick<Store, 'range' | 'commit'>,
  below: number,
): Promise<void> {
  // A scan from the first key would have to skip all deletions that are not compacted yet.
  for (let first = entryKey(0); ;) {
    const keys: string[] = []
    for await (const [key] of store.range('ledgerEntries', first, entryKey(below))) {
      keys.push(key)
      if (keys.length === deletesPerCommit) break
    }
    if (keys.length === 0) return
    first = keys.at(-1) ?? first
    await store.commit(keys.map((key) => ({ table: 'ledgerEntries', key, value: undefined })))
  }
}

function days(ms: number): number {
  return Math.floor(ms / 86_400_000)
}

function problem(message: string, cause?: unknown): Problem {
  return new Problem('prune', message, cause)
}
