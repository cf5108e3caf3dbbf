// [SYSTEM-9] Reads the archive of a compute node once, and describes each entry without its content.

import { Failure } from '../../system/failure.ts'
import { createDigest } from '../../system/sha256.ts'
import { isAllowed, mergedPath } from './contents.ts'
import { bytecodeSource, isGenerated } from './derived-files.ts'
import { pathOf, pieceBytes, readEntries, type ReadArchive } from './tar-entries.ts'

export interface Item {
  readonly path: string
  readonly kind: 'file' | 'link' | 'directory'
  readonly sizeBytes: number
  /** Of a link. */
  readonly target: string
  /** Of a file, for each algorithm. */
  readonly digests: readonly string[]
  /** All paths of a file in the archive. */
  readonly names: string[]
  readonly isGenerated?: boolean
  readonly source?: ReturnType<typeof bytecodeSource>
}

const entriesMax = 1_000_000

/** Parents come first. @throws Failure `archive` */
export async function surveyArchive(
  read: ReadArchive,
  algorithms: readonly string[],
): Promise<Map<string, Item>> {
  const items = new Map<string, Item>()
  let count = 0
  for await (const [{ name, kind, target, sizeBytes }, offset] of readEntries(read)) {
    if (++count > entriesMax)
      throw new Failure('archive', `the system has more than ${entriesMax} files`)
    const path = pathOf(name)
    if (items.has(path) || !isAllowed(path)) continue
    const common = { path, sizeBytes, target: pathOf(target).slice(1), digests: [], names: [path] }
    if (kind === 'hard_link') {
      const original = items.get(pathOf(target))
      if (original?.kind !== 'file') continue
      original.names.push(path)
      items.set(path, { ...original, path })
    } else if (kind === 'file') {
      const hashes = algorithms.map(createDigest)
      const start = await read(offset, Math.min(sizeBytes, pieceBytes))
      for (let at = 0; at < sizeBytes; at += pieceBytes) {
        const piece = at ? await read(offset + at, Math.min(sizeBytes - at, pieceBytes)) : start
        for (const hash of hashes) hash.update(piece)
      }
      items.set(path, {
        ...common,
        kind,
        digests: hashes.map((hash) => hash.hex()),
        isGenerated: isGenerated(mergedPath(path), start),
        source: bytecodeSource(path, start),
      })
    } else items.set(path, { ...common, kind })
  }
  return items
}
