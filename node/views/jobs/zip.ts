// Writes a streamed zip archive (PKWARE APPNOTE 6.3) with UTF-8 names, Unix modes and ZIP64.
//
// Files are stored without compression, so the size is known in advance and the same entries always
// produce the same bytes. Time is linear in the number of entries, and memory use is independent of
// the file sizes. The library yazl 3.3.1 scans all earlier entries for each entry, and overflows
// the stack with 20,000 empty directories.

import { crc32 } from 'node:zlib'

export interface ZipEntry {
  /** A validated relative path [STAGE-3]. The path of a directory ends with a slash. */
  readonly path: string
  readonly sizeBytes: number
  readonly executable: boolean
  readonly modifiedEpochMs: number
}

/** A field with this value, or a larger one, is stored in a ZIP64 record. */
const max32 = 0xffff_ffff
const max16 = 0xffff
const recordsPerPiece = 500

/** Returns the exact size of `zipBytes`. */
export function zipSize(entries: readonly ZipEntry[]): number {
  let [offset, directoryBytes] = [0, 0]
  for (const entry of entries) {
    const extraBytes = 9 + (isLarge(entry) || offset >= max32 ? 28 : 0)
    directoryBytes += 46 + Buffer.byteLength(entry.path) + extraBytes
    offset += localBytes(entry)
  }
  return offset + directoryBytes + endRecords(entries.length, offset, directoryBytes).length
}

/** Generates the archive. `contentOf` yields the bytes of a file that is not empty. */
export async function* zipBytes<Entry extends ZipEntry>(
  entries: readonly Entry[],
  contentOf: (entry: Entry) => AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void, undefined> {
  const checksums = new Uint32Array(entries.length)
  for (const [index, entry] of entries.entries()) {
    yield localHeader(entry)
    if (entry.sizeBytes === 0) continue
    let checksum = 0
    for await (const piece of contentOf(entry)) {
      checksum = crc32(piece, checksum)
      yield piece
    }
    checksums[index] = checksum
    const size: Field = [isLarge(entry) ? 8 : 4, entry.sizeBytes]
    yield fields([4, 0x08074b50], [4, checksum], size, size)
  }
  let [offset, directoryBytes] = [0, 0]
  let records: Buffer[] = []
  for (const [index, entry] of entries.entries()) {
    const record = centralRecord(entry, { checksum: checksums[index]!, offset })
    offset += localBytes(entry)
    directoryBytes += record.length
    if (records.push(record) === recordsPerPiece) {
      yield Buffer.concat(records)
      records = []
    }
  }
  yield Buffer.concat([...records, endRecords(entries.length, offset, directoryBytes)])
}

const isLarge = ({ sizeBytes }: ZipEntry): boolean => sizeBytes >= max32

/** Returns the size of an entry's local header, data and data descriptor. */
function localBytes(entry: ZipEntry): number {
  const extraAndDescriptor = entry.sizeBytes === 0 ? 0 : isLarge(entry) ? 20 + 24 : 16
  return 30 + Buffer.byteLength(entry.path) + entry.sizeBytes + extraAndDescriptor
}

/** The checksum and sizes are zero here, because a data descriptor follows the data. */
function localHeader(entry: ZipEntry): Buffer {
  const name = Buffer.from(entry.path)
  // The ZIP64 field announces to streaming readers that the descriptor has 64-bit sizes.
  const extra = isLarge(entry) ? fields([2, 1], [2, 16], [8, 0], [8, 0]) : fields()
  const size: Field = [4, isLarge(entry) ? max32 : 0]
  const head = fields(
    [4, 0x04034b50],
    ...commonFields(entry, isLarge(entry)),
    [4, 0],
    size,
    size,
    [2, name.length],
    [2, extra.length],
  )
  return Buffer.concat([head, name, extra])
}

function centralRecord(
  entry: ZipEntry,
  { checksum, offset }: { readonly checksum: number; readonly offset: number },
): Buffer {
  const name = Buffer.from(entry.path)
  const extra = centralExtra(entry, offset)
  const isZip64 = isLarge(entry) || offset >= max32
  const size: Field = [4, isZip64 ? max32 : entry.sizeBytes]
  const isDirectory = entry.path.endsWith('/')
  const mode = isDirectory ? 0o40755 : entry.executable ? 0o100755 : 0o100644
  const head = fields(
    [4, 0x02014b50],
    // Created on Unix, by version 6.3 of the specification.
    [2, 0x033f],
    ...commonFields(entry, isZip64),
    [4, checksum],
    size,
    size,
    [2, name.length],
    [2, extra.length],
    // Comment length, disk number and internal attributes.
    [2, 0],
    [4, 0],
    [4, mode * 0x10000 + (isDirectory ? 0x10 : 0)],
    [4, isZip64 ? max32 : offset],
  )
  return Buffer.concat([head, name, extra])
}

/** Returns the modification time in UTC and, if necessary, the 64-bit sizes and offset. */
function centralExtra(entry: ZipEntry, offset: number): Buffer {
  const seconds = Math.min(Math.max(0, Math.floor(entry.modifiedEpochMs / 1_000)), 0x7fff_ffff)
  const time: Field[] = [
    [2, 0x5455],
    [2, 5],
    [1, 1],
    [4, seconds],
  ]
  if (!isLarge(entry) && offset < max32) return fields(...time)
  const size: Field = [8, entry.sizeBytes]
  return fields(...time, [2, 1], [2, 24], size, size, [8, offset])
}

/** Returns the required version, flags, compression method, and MS-DOS time and date. */
function commonFields({ sizeBytes, modifiedEpochMs }: ZipEntry, isZip64: boolean): Field[] {
  const [utf8Flag, descriptorFlag] = [0x800, 0x8]
  // MS-DOS times are local and cover the years 1980 to 2107.
  const at = new Date(
    Math.min(Math.max(modifiedEpochMs, Date.UTC(1980, 0, 2)), Date.UTC(2107, 0, 1)),
  )
  return [
    [2, isZip64 ? 45 : 20],
    [2, utf8Flag | (sizeBytes === 0 ? 0 : descriptorFlag)],
    [2, 0],
    [2, (at.getHours() << 11) | (at.getMinutes() << 5) | (at.getSeconds() >> 1)],
    [2, ((at.getFullYear() - 1980) << 9) | ((at.getMonth() + 1) << 5) | at.getDate()],
  ]
}

/** Returns the records that follow the central directory, which starts at `offset`. */
function endRecords(count: number, offset: number, directoryBytes: number): Buffer {
  const shortCount: Field = [2, Math.min(count, max16)]
  const end = fields(
    [4, 0x06054b50],
    [4, 0],
    shortCount,
    shortCount,
    [4, Math.min(directoryBytes, max32)],
    [4, Math.min(offset, max32)],
    [2, 0],
  )
  if (count < max16 && offset < max32 && directoryBytes < max32) return end
  const zip64End = fields(
    [4, 0x06064b50],
    [8, 44],
    [2, 0x033f],
    [2, 45],
    [8, 0],
    [8, count],
    [8, count],
    [8, directoryBytes],
    [8, offset],
  )
  const locator = fields([4, 0x07064b50], [4, 0], [8, offset + directoryBytes], [4, 1])
  return Buffer.concat([zip64End, locator, end])
}

/** An unsigned little-endian integer. */
type Field = readonly [bytes: 1 | 2 | 4 | 8, value: number]

function fields(...all: readonly Field[]): Buffer {
  const buffer = Buffer.allocUnsafe(all.reduce((sum, [bytes]) => sum + bytes, 0))
  let at = 0
  for (const [bytes, value] of all) {
    at =
      bytes === 8
        ? buffer.writeBigUInt64LE(BigInt(value), at)
        : buffer.writeUIntLE(value, at, bytes)
  }
  return buffer
}
