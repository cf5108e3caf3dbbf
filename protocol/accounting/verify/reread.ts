// Reads parts of verified logs a second time, for comparisons that need more than their summaries.

import { tileWidth } from '../../base/tiles.ts'
import type {
  AuditedLog,
  Entries,
  IndexedStatement,
  Position,
  Sequence,
} from '../../rules/audit/audited-log.ts'
import { openPartialReplay, type Balances } from '../../rules/audit/balances.ts'
import { readLeaf } from '../../rules/audit/replay.ts'
import { bundlesOf, readBundle } from './bundles.ts'
import type { LogFiles } from './log-files.ts'
import { findStart } from './pruned-log.ts'
import type { Spill } from './verify-log.ts'

export interface RereadOptions {
  readonly openSpill?: () => Spill
  readonly signal?: AbortSignal
}

interface Cache {
  readonly files: LogFiles
  readonly statements: Map<string, IndexedStatement | undefined>
  readonly wanted: Set<string>
  /** The results and the pending requests of partial replays, by their positions. */
  readonly balances: Map<string, Balances | undefined>
  readonly replays: Map<string, ReadonlyMap<string, Position>>
}

/**
 * Repeats `work` until all that it requests has been read, so that one scan of a log serves many
 * requests.
 */
export async function withEntries<T>(
  logs: ReadonlyMap<AuditedLog, LogFiles>,
  work: (entries: Entries) => T,
  options: RereadOptions,
): Promise<T> {
  const caches = new Map<AuditedLog, Cache>()
  for (const [log, files] of logs)
    caches.set(log, {
      files,
      statements: new Map(),
      wanted: new Set(),
      balances: new Map(),
      replays: new Map(),
    })
  const entries: Entries = {
    statementAt(log, place) {
      const { statements, wanted } = caches.get(log)!
      if (!statements.has(keyOf(place))) wanted.add(keyOf(place))
      return statements.get(keyOf(place))
    },
    balancesAt(log, points) {
      const { balances, replays } = caches.get(log)!
      const key = JSON.stringify([...points])
      if (!balances.has(key)) replays.set(key, points)
      return balances.get(key)
    },
  }
  for (;;) {
    const result = work(entries)
    const due = [...caches].filter(([, one]) => one.wanted.size > 0 || one.replays.size > 0)
    if (due.length === 0) return result
    for (const [log, cache] of due) {
      await findStatements(log, cache, options)
      const { files, balances, replays } = cache
      for (const [key, points] of replays)
        balances.set(key, await replayTo(log, files, points, options))
      replays.clear()
    }
  }
}

function keyOf({ from, to, e, n }: Sequence & Position): string {
  return `${from} ${to} ${e} ${n}`
}

/** Searches backward, because exports differ at their ends. */
async function findStatements(
  { from, size, isFaulty }: AuditedLog,
  { files, statements, wanted }: Cache,
  { signal }: RereadOptions,
): Promise<void> {
  for (const key of wanted) statements.set(key, undefined)
  const last = size - 1 - ((size - 1) % tileWidth)
  for (let first = last; first >= 0 && wanted.size > 0; first -= tileWidth) {
    signal?.throwIfAborted()
    const bundle = await readBundle(files, size, first)
    if (bundle.kind === 'unreadable') {
      if (first + tileWidth > from && !isFaulty) throw changed(files)
      break
    }
    for (const [at, bytes] of bundle.entries.entries()) {
      const key = keyIn(bytes)
      const read = wanted.has(key) ? readLeaf(bytes) : undefined
      if (!read || 'reason' in read) continue
      statements.set(key, { ...read, index: first + at })
      wanted.delete(key)
    }
  }
  wanted.clear()
}

/** Reads a statement's position without validating it, which would take much longer. */
function keyIn(bytes: Uint8Array): string {
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('utf8')
  try {
    return keyOf(JSON.parse(text.split('\n', 2)[1] ?? '') as Sequence & Position)
  } catch {
    // The replay has reported a malformed entry.
    return ''
  }
}

async function replayTo(
  log: AuditedLog,
  files: LogFiles,
  points: ReadonlyMap<string, Position>,
  { openSpill, signal }: RereadOptions,
): Promise<Balances | undefined> {
  const { site, from, size } = log
  const start = await findStart(files, site, size, signal)
  if (start.index !== from) throw changed(files)
  const spill = openSpill?.()
  try {
    const replay = openPartialReplay(log, points, {
      ...(spill && { recordsOf: spill.recordsOf.bind(spill) }),
      ...(start.kind === 'snapshot' && { from: start.book }),
    })
    if (start.kind === 'snapshot') {
      for await (const record of start.holdsAndContracts()) replay.load(record)
    }
    for await (const bundle of bundlesOf(files, size, from - (from % tileWidth))) {
      signal?.throwIfAborted()
      if (bundle.kind === 'unreadable') throw changed(files)
      for (const [at, bytes] of bundle.entries.entries()) {
        if (bundle.index + at < from) continue
        const read = readLeaf(bytes)
        if ('reason' in read) throw changed(files)
        replay.take(read, bundle.index + at)
      }
    }
    return replay.result()
  } finally {
    spill?.close()
  }
}

function changed({ name }: LogFiles): Error {
  return new Error(`${name} changed while it was being read; verify it again`)
}
