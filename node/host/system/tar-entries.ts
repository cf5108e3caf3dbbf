// Reads and writes the entries of an archive in the format of GNU tar, as a stream. Names have one
// character for each byte, so that those in any encoding are preserved.

import { tarBlock, tarChecksum, tarPadding } from '../../packing/tar.ts'
import { Failure } from '../../system/failure.ts'

export interface ArchiveEntry {
  readonly name: string
  readonly kind: keyof typeof typeFlags
  /** Of a link. */
  readonly target: string
  readonly mode: number
  readonly modifiedSeconds: number
  readonly sizeBytes: number
}

/** Returns exactly this part of the archive, or throws. */
export type ReadArchive = (offset: number, sizeBytes: number) => Promise<Buffer>

export const pieceBytes = 2 ** 20
const typeFlags = { file: '0', hard_link: '1', link: '2', directory: '5' } as const
const kinds = new Map(Object.entries(typeFlags).map(([kind, flag]) => [flag as string, kind]))
const [blockBytes, nameBytes, longNameBytesMax] = [512, 100, 4_097]

/** Yields each entry with the offset of its content. @throws Failure `archive` */
export async function* readEntries(read: ReadArchive): AsyncIterable<[ArchiveEntry, number]> {
  const long = new Map<string, string>()
  for (let offset = 0; ;) {
    const header = await read(offset, blockBytes)
    if (header.every((byte) => byte === 0)) return
    const text = (at: number, size: number): string => textOf(header.subarray(at, at + size))
    const number = (at: number, size: number): number => Number(`0o${text(at, size)}`)
    const [flag, sizeBytes] = [text(156, 1), number(124, 12)]
    const kind = kinds.get(flag) as ArchiveEntry['kind'] | undefined
    const isName = (flag === 'L' || flag === 'K') && sizeBytes <= longNameBytesMax
    const isValid = isName || (kind === 'file' ? sizeBytes >= 0 : kind && sizeBytes === 0)
    if (!isValid || number(148, 8) !== tarChecksum(header))
      throw new Failure('archive', `the archive has an invalid header at byte ${offset}`)
    offset += blockBytes
    if (kind) {
      const name = (long.get('L') ?? text(0, nameBytes)).replace(/\/$/, '')
      const target = long.get('K') ?? text(157, nameBytes)
      const [mode, modifiedSeconds] = [number(100, 8) & 0o777, number(136, 11) || 0]
      long.clear()
      yield [{ name, kind, target, mode, modifiedSeconds, sizeBytes }, offset]
    } else long.set(flag, textOf(await read(offset, sizeBytes)))
    offset += sizeBytes + tarPadding(sizeBytes).length
  }
}

export function pathOf(name: string): string {
  return `/${Buffer.from(name, 'latin1').toString()}`
}

/** Returns the blocks that precede an entry's content. */
export function headerOf(entry: ArchiveEntry): Buffer {
  const longNames = Object.entries({ L: entry.name, K: entry.target })
    .filter(([, name]) => name.length > nameBytes)
    .flatMap(([flag, name]) => [
      tarBlock({ ...entry, sizeBytes: name.length + 1 }, flag),
      Buffer.from(`${name}\0`, 'latin1'),
      tarPadding(name.length + 1),
    ])
  return Buffer.concat([...longNames, tarBlock(entry, typeFlags[entry.kind])])
}

function textOf(bytes: Buffer): string {
  return bytes.toString('latin1').split('\0', 1)[0]!
}
