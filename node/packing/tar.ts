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
  const own = { ...entry, name: path, seconds: Math.floor(epochMs / 1_000) }
  if (plainPath.test(path) && (!link || plainPath.test(link.target)) && sizeBytes <= plainSizeMax) {
    return header({ ...own, type })
  }
  const records = Buffer.from(
    record('path', path) +
      record('size', String(sizeBytes)) +
      (link ? record('linkpath', link.target) : ''),
  )
  return Buffer.concat([
    header({ ...own, name: 'pax', sizeBytes: records.length, type: 'x' }),
    records,
    tarPadding(records.length),
    header({
      ...own,
      name: path.replaceAll(/[^\x20-\x7e]/g, '_').slice(-100),
      type,
      sizeBytes: Math.min(sizeBytes, plainSizeMax),
    }),
  ])
}

/** Returns the zeros that pad an entry to the next block boundary. */
export function tarPadding(sizeBytes: number): Uint8Array {
  return new Uint8Array((block - (sizeBytes % block)) % block)
}

export const tarEnd = new Uint8Array(2 * block)

/** Formats a pax record such as `28 path=größe.txt`. The length includes its own digits. */
function record(name: string, value: string): string {
  const rest = ` ${name}=${value}\n`
  const bytes = Buffer.byteLength(rest)
  let length = bytes + String(bytes).length
  if (bytes + String(length).length > length) length++
  return `${length}${rest}`
}

interface Header extends Omit<TarEntry, 'path'> {
  readonly name: string
  readonly seconds: number
  readonly type: string
}

function header({
  name,
  sizeBytes,
  executable,
  directory,
  link,
  seconds,
  type,
}: Header): Uint8Array {
  const bytes = Buffer.alloc(block)
  const octal = (value: number, at: number, digits: number): void =>
    void bytes.write(value.toString(8).padStart(digits, '0'), at, 'latin1')
  bytes.write(name, 0, 100, 'latin1')
  octal(executable || directory ? 0o755 : 0o644, 100, 7)
  octal(0, 108, 7)
  octal(0, 116, 7)
  octal(sizeBytes, 124, 11)
  octal(seconds, 136, 11)
  bytes.write('        ', 148, 'latin1')
  bytes.write(type, 156, 'latin1')
  bytes.write(link?.target ?? '', 157, 100, 'latin1')
  bytes.write('ustar\u000000', 257, 'latin1')
  octal(
    bytes.reduce((sum, byte) => sum + byte, 0),
    148,
    6,
  )
  bytes[154] = 0
  return bytes
}
