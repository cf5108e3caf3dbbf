// Writes the snapshot text of a ledger that has archived records, in bounded memory and without
// blocking the event loop. The state machine pauses the ledger meanwhile [DAY-3], and discards the
// result if an entry was added all the same.

import { archiveKey } from '../../protocol/base/archive.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import {
  archivedLedgerTables,
  openBook,
  openStateHash,
  type LoadedRecord,
} from '../../protocol/rules/ledger/snapshot.ts'
import { openHead } from '../../protocol/rules/ledger/tables.ts'
import type { Loop } from '../loop/loop.ts'
import { viewOf } from '../loop/tables.ts'
import type { Store } from '../store/level.ts'
import type { SnapshotFiles } from '../store/snapshot-files.ts'
import { messageOf } from '../system/failure.ts'
import type { Logger } from '../system/logger.ts'

interface SnapshotParts {
  readonly tables: Tables
  readonly store: Pick<Store, 'range'>
  readonly snapshots: SnapshotFiles
}

const chunkLength = 256 * 1024

/** Performs the effect `writeSnapshot`. The ledger stays paused until the event is pushed. */
export async function performSnapshot(
  parts: Omit<SnapshotParts, 'tables'> & {
    readonly loop: Pick<Loop, 'tables' | 'push'>
    readonly logger: Logger
  },
  size: number,
  signal: AbortSignal,
): Promise<void> {
  const { loop, logger } = parts
  logger.info('writing a ledger snapshot; no new work starts with other sites meanwhile', { size })
  try {
    const state = await writeSnapshot({ ...parts, tables: loop.tables }, size, signal)
    logger.info('wrote the ledger snapshot', { size })
    loop.push({ kind: 'snapshotWritten', state, detail: '' })
  } catch (error) {
    logger.warn('cannot write the ledger snapshot', { size, error: messageOf(error) })
    loop.push({ kind: 'snapshotWritten', detail: messageOf(error) })
  }
}

/** Returns the state hash. Throws, and stores nothing, if the ledger does not stay at `size`. */
export async function writeSnapshot(
  { tables, store, snapshots }: SnapshotParts,
  size: number,
  signal: AbortSignal,
): Promise<Hash> {
  const hash = openStateHash()
  const check = (): void => {
    signal.throwIfAborted()
    if (openHead(viewOf(tables)).frontier.size !== size) throw new Error('the ledger has changed')
  }
  async function* parts(): AsyncGenerator<Iterable<string>, undefined> {
    const book = openBook(viewOf(tables))
    for (const table of archivedLedgerTables) {
      const prefix = archiveKey(table, '')
      for await (const [key, value] of store.range('archive', prefix, `${table}0`)) {
        yield book.add({ table, key: key.slice(prefix.length), value } as LoadedRecord)
      }
    }
    yield book.end()
  }
  async function* chunks(): AsyncGenerator<string, undefined> {
    let chunk = ''
    for await (const lines of parts()) {
      for (const line of lines) {
        hash.add(line)
        chunk += `${line}\n`
        if (chunk.length < chunkLength) continue
        yield chunk
        chunk = ''
        check()
      }
    }
    check()
    yield chunk
  }
  await snapshots.write(size, chunks())
  return hash.state()
}
