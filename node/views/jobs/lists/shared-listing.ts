// Shares one recent, serialized listing of the open jobs among all users who poll it, so that the
// cost of polling is not the product of users and jobs.
//
// Invariant: the listing has only what a user may see of other users' jobs. A reader's own jobs never
// come from it, so a user always sees the effect of their last command.

import type { Tables } from '../../../../protocol/base/tables.ts'
import { clock } from '../../../system/clock.ts'
import { precompress } from '../../../system/precompressed.ts'
import { newestFirst, type Ordered } from './job-order.ts'
import { takeTurn } from './take-turn.ts'

/** A job's row as JSON, followed by `separator`. */
export interface SerializedRow extends Ordered {
  /** The key that signed the job. */
  readonly signer: string
  readonly text: string
}

interface SharedListing {
  /** Newest first. `end` is the offset in `bytes` at which the next row starts. */
  readonly rows: readonly (Omit<SerializedRow, 'text'> & { readonly end: number })[]
  readonly bytes: Buffer
}

interface Cached {
  readonly listing: Promise<SharedListing | undefined>
  /** Infinity until the listing is complete. */
  expiresMs: number
}

export const separator = ',\n'
/** A listing is valid for this long per `jobsPerPeriod`, which bounds the CPU share of renewals. */
export const sharedListingMs = 2_000
const jobsPerPeriod = 5_000
const bytesMax = 64 * 2 ** 20
const caches = new WeakMap<Tables, Map<string, Cached>>()

/**
 * Returns the listing with this name, which `build` renews once it has expired. Returns undefined if
 * the rows are too large to keep.
 */
export function sharedListing(
  tables: Tables,
  { name, jobs }: { readonly name: string; readonly jobs: number },
  build: () => AsyncIterable<readonly SerializedRow[]>,
): Promise<SharedListing | undefined> {
  const cache = caches.get(tables) ?? caches.set(tables, new Map()).get(tables)!
  const known = cache.get(name)
  if (known && clock.monotonicMs() < known.expiresMs) return known.listing
  const cached: Cached = {
    expiresMs: Infinity,
    listing: collect(build()).finally(() => {
      cached.expiresMs = clock.monotonicMs() + sharedListingMs * Math.ceil(jobs / jobsPerPeriod)
    }),
  }
  cache.set(name, cached)
  return cached.listing
}

async function collect(
  batches: AsyncIterable<readonly SerializedRow[]>,
): Promise<SharedListing | undefined> {
  const rows: SharedListing['rows'][number][] = []
  const pieces: Buffer[] = []
  let end = 0
  for await (const batch of batches) {
    for (const { text, ...row } of batch) {
      end += Buffer.byteLength(text)
      rows.push({ ...row, end })
    }
    if (end > bytesMax) return undefined
    pieces.push(Buffer.from(batch.map(({ text }) => text).join('')))
  }
  const bytes = Buffer.concat(pieces)
  await precompress(bytes, takeTurn)
  return { rows, bytes }
}

/** Yields a page of the listing with the rows of `signers` replaced by `own`, both newest first. */
export async function* withOwnRows(
  { rows, bytes }: SharedListing,
  { before, limit }: { readonly before?: Ordered | undefined; readonly limit: number },
  signers: ReadonlySet<string>,
  own: AsyncIterable<readonly SerializedRow[]>,
): AsyncIterable<Buffer> {
  let at = before ? rows.findLastIndex((row) => newestFirst(row, before) <= 0) + 1 : 0
  let left = limit
  function* othersBefore(next?: Ordered): Iterable<Buffer> {
    const offset = (): number => rows[at - 1]?.end ?? 0
    let start = offset()
    for (; left > 0 && at < rows.length && (!next || newestFirst(rows[at]!, next) < 0); at++) {
      if (signers.has(rows[at]!.signer)) {
        yield bytes.subarray(start, offset())
        start = rows[at]!.end
      } else left--
    }
    yield bytes.subarray(start, offset())
  }
  for await (const batch of own) {
    for (const row of batch) {
      yield* othersBefore(row)
      if (left-- === 0) return
      yield Buffer.from(row.text)
    }
  }
  yield* othersBefore()
}
