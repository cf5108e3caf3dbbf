// Finds and reads the snapshots of another member's pruned ledger. Invariant: memory holds one part
// of a snapshot at a time. The caller must replay the snapshot statement, which checks its signature.

import { readBundle } from '../../protocol/accounting/verify/bundles.ts'
import type { LogFiles } from '../../protocol/accounting/verify/log-files.ts'
import { snapshotStateAt } from '../../protocol/accounting/verify/pruned-log.ts'
import type { Hash, SiteName } from '../../protocol/base/ids.ts'
import { tileWidth } from '../../protocol/base/tiles.ts'
import { snapshotPartBytes } from './live-log.ts'

export interface RemoteSnapshot {
  /** The snapshot statement, its index, and the state that it commits to. */
  readonly entry: Uint8Array
  readonly index: number
  readonly state: Hash
  readonly text: AsyncIterable<string>
}

/** Returns the index of the first entry that the site has not pruned. */
export async function firstRetained(log: LogFiles): Promise<number> {
  const text = Buffer.from((await log.read('pruned', 32)) ?? []).toString()
  const below = /^\d{1,15}\n$/.test(text) ? Number(text) : 0
  return below - (below % tileWidth)
}

/** Yields the snapshots among these entries whose text the site serves, newest first. */
export async function* snapshotsOf(
  log: LogFiles,
  site: SiteName,
  { from, size }: { readonly from: number; readonly size: number },
): AsyncGenerator<RemoteSnapshot, undefined> {
  for (let first = size - 1 - ((size - 1) % tileWidth); first >= from; first -= tileWidth) {
    const bundle = await readBundle(log, size, first)
    if (bundle.kind === 'unreadable') return
    for (const [at, entry] of [...bundle.entries.entries()].toReversed()) {
      const index = bundle.index + at
      const state = snapshotStateAt(entry, site, index)
      const text = state && (await textOf(log, `snapshot/${index}`))
      if (state && text) yield { entry, index, state, text }
    }
  }
}

async function textOf(log: LogFiles, path: string): Promise<RemoteSnapshot['text'] | undefined> {
  const first = await log.read(`${path}/0`, snapshotPartBytes)
  return first && partsFrom(log, path, first)
}

async function* partsFrom(
  log: LogFiles,
  path: string,
  first: Uint8Array,
): AsyncGenerator<string, undefined> {
  const decoder = new TextDecoder()
  let bytes: Uint8Array | undefined = first
  for (let next = 1; bytes; next++) {
    yield decoder.decode(bytes, { stream: true })
    if (bytes.length < snapshotPartBytes) return
    // A failure discards all parts, so each gets three attempts.
    const read = () => log.read(`${path}/${next}`, snapshotPartBytes)
    bytes = await read().catch(read).catch(read)
  }
}
