// Writes the headers and padding of a streamed tar archive (POSIX.1-2001, pax). Names that an older
// reader might misinterpret go in an extended header.

const block = 512
/** The largest size that a ustar header can represent. */
const plainSizeMax = 8 ** 11 - 1
const plainPath = /^[\x20-\x7e]{1,100}$/

export interface TarEntry {
  readonly path: string
  readonly sizeBytes: number
  readonly executable: boolean
  readonly directory?: boolean
  /** The target of a hard link is an earlier entry. */
  readonly link?: { readonly target: string; readonly isHard: boolean }
}

/** Returns the header blocks that precede an entry's data. */
export function tarHead(entry: TarEntry, epochMs: number): Uint8Array {
  const { path, sizeBytes, link } = entry
  const type = link ? (link.isHard ? '1' : '2') : entry.directory ? '5' : '0'
  const own = {
    name: path,
    target: link?.target ?? '',
    mode: entry.executable || entry.directory ? 0o755 : 0o644,
    sizeBytes,
    modifiedSeconds: Math.floor(epochMs / 1_000),
  }
  if (plainPath.test(path) && (!link || plainPath.test(link.target)) && sizeBytes <= plainSizeMax) {
    return tarBlock(own, type)
  }
  const records = Buffer.from(
    record('path', path) +
      record('size', String(sizeBytes)) +
      (link ? record('linkpath', link.target) : ''),
  )
  return Buffer.concat([
    tarBlock({ ...own, name: 'pax', sizeBytes: records.length }, 'x'),
    records,
    tarPadding(records.length),
    tarBlock(
      {
        ...own,
        name: path.replaceAll(/[^\x20-\x7e]/g, '_').slice(-100),
        sizeBytes: Math.min(sizeBytes, plainSizeMax),
      },
      type,
    ),
  ])
}

/** Returns the zeros that pad an entry to the next block boundary. */
export function tarPadding(sizeBytes: number): Buffer {
  return Buffer.alloc((block - (sizeBytes % block)) % block)
}

export const tarEnd = Buffer.alloc(2 * block)

/** Formats a pax record such as `28 path=größe.txt`. The length includes its own digits. */
function record(name: string, value: string): string {
  const rest = ` ${name}=${value}\n`
  const bytes = Buffer.byteLength(rest)
  let length = bytes + String(bytes).length
  if (bytes + String(length).length > length) length++
  return `${length}${rest}`
}

interface Header {
  /** These have one character for each byte, and are cut to 100. */
  readonly name: string
  readonly target: string
  readonly mode: number
  readonly sizeBytes: number
  readonly modifiedSeconds: number
}

/** Returns one ustar header. */
export function tarBlock(
  { name, target, mode, sizeBytes, modifiedSeconds }: Header,
  type: string,
): Buffer {
  const header = Buffer.alloc(block)
  const octal = (digits: number, ...values: readonly number[]): string =>
    values.map((value) => `${value.toString(8).padStart(digits, '0')}\0`).join('')
  header.write(name, 0, 100, 'latin1')
  header.write(octal(7, mode, 0, 0) + octal(11, sizeBytes, modifiedSeconds), 100)
  header.write(type + target, 156, 101, 'latin1')
  header.write('ustar\u000000', 257)
  header.write(`${octal(6, tarChecksum(header))} `, 148)
  return header
}

export function tarChecksum(header: Buffer): number {
  return header.reduce((sum, byte, at) => sum + (at >= 148 && at < 156 ? 32 : byte), 0)
}
