// Decodes the parts of LevelDB's files that locate and verify blocks. Each decoder throws a
// RangeError for malformed input.

export interface BlockHandle {
  readonly offset: number
  /** Excludes the trailer: one byte for the compression, and four for the checksum. */
  readonly size: number
}

export interface BlockEntry {
  readonly key: Buffer
  /** The sequence number times 256, plus 1 for a value or 0 for a deletion. */
  readonly tag: bigint
  readonly value: Buffer
}

export const trailerBytes = 5
const footerBytes = 48
const magic = 0xdb4775248b80fb57n
/** The densest element of Snappy expands three bytes to 64. */
const expansionMax = 22

/** Returns undefined for a file without a footer, such as one that is still being written. */
export function readFooter(
  file: Buffer,
): { readonly meta: BlockHandle; readonly index: BlockHandle } | undefined {
  if (file.length < footerBytes || file.readBigUInt64LE(file.length - 8) !== magic) return undefined
  const input = readerOf(file.subarray(-footerBytes))
  const handle = (): BlockHandle => ({ offset: input.varint(), size: input.varint() })
  return { meta: handle(), index: handle() }
}

export function readHandle(bytes: Buffer): BlockHandle {
  const input = readerOf(bytes)
  return { offset: input.varint(), size: input.varint() }
}

/** The CRC-32C of each byte, followed by 0 to 7 zero bytes. Every start checks all files. */
const crcTable = new Int32Array(8 * 256)
for (let at = 0; at < crcTable.length; at++) {
  let crc = at < 256 ? at : crcTable[at - 256]!
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0)
  crcTable[at] = crc
}

function maskedCrc(file: Buffer, start: number, end: number): number {
  let [crc, at] = [-1, start]
  for (; at + 8 <= end; at += 8) {
    crc =
      crcTable[1792 + ((crc ^ file[at]!) & 255)]! ^
      crcTable[1536 + (((crc >>> 8) ^ file[at + 1]!) & 255)]! ^
      crcTable[1280 + (((crc >>> 16) ^ file[at + 2]!) & 255)]! ^
      crcTable[1024 + ((crc >>> 24) ^ file[at + 3]!)]! ^
      crcTable[768 + file[at + 4]!]! ^
      crcTable[512 + file[at + 5]!]! ^
      crcTable[256 + file[at + 6]!]! ^
      crcTable[file[at + 7]!]!
  }
  for (; at < end; at++) crc = crcTable[(crc ^ file[at]!) & 255]! ^ (crc >>> 8)
  return (((~crc >>> 15) | (~crc << 17)) + 0xa282ead8) >>> 0
}

export function isBlockIntact(file: Buffer, { offset, size }: BlockHandle): boolean {
  const end = offset + size + 1
  return end + 4 <= file.length && maskedCrc(file, offset, end) === file.readUInt32LE(end)
}

/** A manifest consists of records with a checksum, a length and a type, in blocks of 32 KiB. */
function manifestEdits(file: Buffer): Buffer {
  const [headerBytes, blockBytes] = [7, 2 ** 15]
  const parts: Buffer[] = []
  for (let at = 0; at < file.length || parts.length === 0;) {
    const end = at + headerBytes + file.readUInt16LE(at + 4)
    expect(end <= file.length && maskedCrc(file, at + 6, end) === file.readUInt32LE(at))
    parts.push(file.subarray(at + headerBytes, end))
    const left = -end & (blockBytes - 1)
    at = left < headerBytes ? end + left : end
  }
  return Buffer.concat(parts)
}

/** By the tag of an edit: its fields, which are numbers or strings. */
const editFields = ['', 's', 'n', 'n', 'n', 'ns', 'nn', 'nnnss', '', 'n']
const [tableDeleted, tableAdded] = [6, 7]

/** Returns the numbers of the table files that a manifest lists. */
export function listedTables(manifest: Buffer): Set<number> {
  const edits = manifestEdits(manifest)
  const [input, tables] = [readerOf(edits), new Set<number>()]
  while (input.position() < edits.length) {
    const tag = input.varint()
    expect(!!editFields[tag])
    const [, table] = Array.from(editFields[tag]!, (kind) =>
      kind === 'n' ? input.varint() : input.take(input.varint()).length,
    )
    if (tag === tableAdded) tables.add(table!)
    if (tag === tableDeleted) tables.delete(table!)
  }
  return tables
}

/** Yields the entries of a data or index block. Its restart points are checked at the end. */
export function* blockEntries(file: Buffer, { offset, size }: BlockHandle): Generator<BlockEntry> {
  const [stored, compression] = [
    file.subarray(offset, offset + size),
    file.readUInt8(offset + size),
  ]
  expect(compression <= 1)
  const block = compression === 1 ? uncompress(stored) : stored
  const restarts = block.readUInt32LE(block.length - 4)
  const end = block.length - 4 * (restarts + 1)
  expect(restarts > 0 && end > 0)
  const input = readerOf(block.subarray(0, end))
  let [key, restart] = [Buffer.alloc(0), 0]
  while (input.position() < end) {
    const start = input.position()
    const [shared, own, valueBytes] = [input.varint(), input.varint(), input.varint()]
    if (shared === 0 && restart < restarts && block.readUInt32LE(end + 4 * restart) === start)
      restart++
    expect(shared <= key.length && restart > 0)
    key = Buffer.concat([key.subarray(0, shared), input.take(own)])
    yield {
      key: key.subarray(0, -8),
      tag: key.readBigUInt64LE(key.length - 8),
      value: input.take(valueBytes),
    }
  }
  expect(restart === restarts)
}

/** Decodes Snappy's raw format. */
function uncompress(bytes: Buffer): Buffer {
  const input = readerOf(bytes)
  const size = input.varint()
  expect(size <= bytes.length * expansionMax)
  const output = Buffer.alloc(size)
  let at = 0
  while (input.position() < bytes.length) {
    const tag = input.integer(1)
    const [kind, rest] = [tag & 3, tag >> 2]
    if (kind === 0) {
      const literal = input.take(1 + (rest < 60 ? rest : input.integer(rest - 59)))
      output.set(literal, at)
      at += literal.length
      continue
    }
    const end = at + (kind === 1 ? 4 + (rest & 7) : 1 + rest)
    const distance = kind === 1 ? (rest >> 3) * 256 + input.integer(1) : input.integer(2 * kind - 2)
    expect(distance > 0 && distance <= at && end <= size)
    for (; at < end; at++) output[at] = output[at - distance]!
  }
  expect(at === size)
  return output
}

function readerOf(bytes: Buffer) {
  let at = 0
  return {
    position: (): number => at,
    integer: (width: number): number => bytes.readUIntLE((at += width) - width, width),
    take(count: number): Buffer {
      expect(at + count <= bytes.length)
      return bytes.subarray(at, (at += count))
    },
    varint(): number {
      for (let value = 0, shift = 0; ; shift += 7) {
        expect(shift < 56)
        const byte = bytes.readUInt8(at++)
        value += (byte & 127) * 2 ** shift
        if (byte < 128) return value
      }
    },
  }
}

function expect(condition: boolean): void {
  if (!condition) throw new RangeError('malformed table file')
}
