// Reads the entries of an exported log in order, one bundle at a time, prefetching the next.

import { limits } from '../../base/limits.ts'
import { decodeBundle, tilePath, tileWidth } from '../../base/tiles.ts'
import type { LogFiles } from './log-files.ts'

export type Bundle =
  | {
      readonly kind: 'entries'
      /** The index of the first entry. */
      readonly index: number
      /** The bytes of the entire bundle. The entries are views into them. */
      readonly bytes: Uint8Array
      readonly entries: readonly Uint8Array[]
    }
  /** The entries starting at `index` cannot be read. */
  | { readonly kind: 'unreadable'; readonly index: number; readonly detail: string }

const bundleBytesMax = tileWidth * (2 + limits.statementBytes)

/** Yields the bundles of a log with `size` entries, and stops at the first unreadable one. */
export async function* bundlesOf(
  files: LogFiles,
  size: number,
  from = 0,
): AsyncGenerator<Bundle, undefined> {
  let next = from < size ? readBundle(files, size, from) : undefined
  for (let index = from; next; index += tileWidth) {
    const bundle = await next
    next =
      index + tileWidth < size && bundle.kind === 'entries'
        ? readBundle(files, size, index + tileWidth)
        : undefined
    // Avoid an unhandled rejection if the caller stops early.
    next?.catch(() => undefined)
    yield bundle
  }
}

export async function readBundle(files: LogFiles, size: number, index: number): Promise<Bundle> {
  const width = Math.min(tileWidth, size - index)
  const path = tilePath({ level: 'entries', index: index / tileWidth, width })
  const bytes = await files.read(path, bundleBytesMax)
  if (!bytes) return { kind: 'unreadable', index, detail: `the file ${path} is missing` }
  const bundle = decodeBundle(bytes, width)
  if (!bundle.ok) {
    return { kind: 'unreadable', index, detail: `${path}: ${bundle.refusal.detail}` }
  }
  return { kind: 'entries', index, bytes, entries: bundle.value }
}
