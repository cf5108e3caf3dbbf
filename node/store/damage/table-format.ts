// Decodes the parts of LevelDB's table files that locate and verify blocks. Each decoder throws a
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

const crcTable = Int32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0)
  return crc
})

/** Compares the block with its masked CRC-32C. */
export function isBlockIntact(file: Buffer, { offset, size }: BlockHandle): boolean {
  if (offset + size + trailerBytes > file.length) return false
  let crc = -1
  for (let at = offset; at <= offset + size; at++)
    crc = crcTable[(crc ^ file[at]!) & 255]! ^ (crc >>> 8)
  return (
    (((~crc >>> 15) | (~crc << 17)) + 0xa282ead8) >>> 0 === file.readUInt32LE(offset + size + 1)
  )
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
        expect(shift < 35)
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
