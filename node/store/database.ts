// The only user of LevelDB. Its version, 1.20, loses deletions if a compaction runs while a snapshot
// is older than a write: it keeps both versions of a key, may put them in different files, and later
// moves only the newer one down (google/leveldb#320).
//
// Invariant: no snapshot exists while a batch is written, so a compaction keeps one version of each
// key. classic-level takes a snapshot for every asynchronous read, so none of those is exposed.

import { Level, type IteratorOptions } from 'level'
import { clock } from '../system/clock.ts'

export type Operation =
  | { readonly type: 'put'; readonly key: string; readonly value: string }
  | { readonly type: 'del'; readonly key: string }

type Range = Pick<IteratorOptions<string, string>, 'gt' | 'gte' | 'lt' | 'lte' | 'limit' | 'values'>
type Entry = [key: string, value: string]

export interface Cursor extends AsyncDisposable, AsyncIterable<Entry> {
  nextv(size: number): Promise<Entry[]>
  all(): Promise<Entry[]>
  seek(key: string): void
}

export interface Database extends AsyncDisposable {
  readonly location: string
  isOpen(): boolean
  get(key: string): Promise<string | undefined>
  getSync(key: string): string | undefined
  /** The cursor sees the records as they are when it is returned, however long it stays open. */
  iterate(range?: Range): Promise<Cursor>
  keys(range: Range): Promise<string[]>
  batch(operations: Operation[], options?: { readonly sync: boolean }): Promise<void>
  compactRange(first: string, last: string): Promise<void>
  /** Lists the table files of each level, with their first and last keys. */
  listFiles(): string
  close(): Promise<void>
}

/** `level` declares only the methods that it also has in browsers. */
interface Classic {
  compactRange(first: string, last: string): Promise<void>
  getProperty(name: string): string
}

interface Options {
  readonly createIfMissing?: boolean
  readonly errorIfExists?: boolean
  readonly writeBufferSize?: number
}

const pageBytes = 2 ** 20

/** Opens the files without any of the store's checks. */
export async function openUnchecked(location: string, options: Options = {}): Promise<Database> {
  const level = new Level(location, { createIfMissing: false, ...options }) as Level & Classic
  await level.open()
  let last: Promise<unknown> = Promise.resolve()
  const inTurn = <T>(work: () => Promise<T>): Promise<T> => {
    const done = last.then(work)
    last = done.catch(() => undefined)
    return done
  }
  const iterate = (range: Range = {}): Promise<Cursor> =>
    inTurn(async () => {
      // An iterator only copies the snapshot's sequence number. It keeps its files open by itself.
      await using opened = level.snapshot()
      const snapshot = Object.assign(Object.create(opened) as typeof opened, {
        ref() {},
        unref() {},
      })
      return level.iterator({ ...range, snapshot, highWaterMarkBytes: pageBytes })
    })
  const close = async (): Promise<void> => {
    await Promise.all([last, clock.nextTurn()])
    await level.close()
  }
  return {
    location,
    isOpen: () => level.status === 'open',
    get: (key) => clock.nextTurn().then(() => level.getSync(key)),
    getSync: (key) => level.getSync(key),
    iterate,
    async keys(range) {
      await using cursor = await iterate({ ...range, values: false })
      return (await cursor.all()).map(([key]) => key)
    },
    batch: (operations, sync = { sync: false }) => inTurn(() => level.batch(operations, sync)),
    compactRange: (first, end) => level.compactRange(first, end),
    listFiles: () => level.getProperty('leveldb.sstables'),
    close,
    [Symbol.asyncDispose]: close,
  }
}

/** Recreates CURRENT and the manifest from the other files. Only cursors read the result correctly. */
export function recreateManifest(location: string): Promise<void> {
  return (Level as unknown as { repair(location: string): Promise<void> }).repair(location)
}
