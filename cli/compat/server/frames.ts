// The format in which the command server and its client (client/frames.h) communicate. A frame is
// a letter, a length of 32 bits in little-endian order, and the payload. Each field ends with NUL.
//
//   server   a: the command's turn has come   1, 2: output   r: run a command   x: exit code
//   client   q: the request   1, 2, x: output and exit code of that command   f: its errno
//
// The mode of `r` is c (capture the output), i (inherit it), s (submit) or e (replace the client).

export const protocolVersion = '1'

export interface Frame {
  readonly kind: string
  readonly payload: Buffer
}

export interface CommandRequest {
  /** Such as `slurm/sbatch`. */
  readonly command: string
  readonly cwd: string
  /** The device and the inode of `cwd`, separated by a space. */
  readonly cwdId: string
  readonly umask: number
  readonly session: number
  /** Of standard output and standard error. Undefined unless the stream is a terminal. */
  readonly columns: readonly [number | undefined, number | undefined]
  readonly args: readonly string[]
  readonly env: Readonly<Record<string, string>>
}

const headerBytes = 5
export const payloadBytesMax = 2 ** 20

export function encodeFrame(kind: string, payload: Uint8Array = Buffer.alloc(0)): Buffer {
  const header = Buffer.alloc(headerBytes, kind, 'latin1')
  header.writeUInt32LE(payload.length, 1)
  return Buffer.concat([header, payload])
}

export function encodeFields(fields: readonly string[]): Buffer {
  return Buffer.from(fields.map((field) => `${field}\0`).join(''))
}

/** The reader returns the frames that the bytes complete, or undefined from an oversized one on. */
export function openFrameReader(): (bytes: Buffer) => Frame[] | undefined {
  let rest: Buffer = Buffer.alloc(0)
  return (bytes) => {
    rest = rest.length === 0 ? bytes : Buffer.concat([rest, bytes])
    const frames: Frame[] = []
    while (rest.length >= headerBytes) {
      const end = headerBytes + rest.readUInt32LE(1)
      if (end > headerBytes + payloadBytesMax) return undefined
      if (end > rest.length) break
      frames.push({ kind: rest.toString('latin1', 0, 1), payload: rest.subarray(headerBytes, end) })
      rest = rest.subarray(end)
    }
    return frames
  }
}

export function parseRequest(payload: Buffer): CommandRequest | undefined {
  const [command = '', cwd = '', ...fields] = payload.toString().split('\0')
  const numbers = fields.splice(0, 7)
  if (fields.pop() !== '' || !numbers.every((one) => /^\d{1,20}$/.test(one))) return undefined
  const [, , umask = 0, session = 0, out = 0, err = 0, count = 0] = numbers.map(Number)
  if (!cwd.startsWith('/') || umask > 0o777 || count > fields.length) return undefined
  const env = new Map<string, string>()
  for (const entry of fields.slice(count)) {
    const at = entry.indexOf('=')
    // As for getenv(3), the first definition applies.
    if (at > 0 && !env.has(entry.slice(0, at))) env.set(entry.slice(0, at), entry.slice(at + 1))
  }
  return {
    command,
    cwd,
    cwdId: numbers.slice(0, 2).join(' '),
    umask,
    session,
    columns: [out > 0 ? out - 1 : undefined, err > 0 ? err - 1 : undefined],
    args: fields.slice(0, count),
    env: Object.fromEntries(env),
  }
}

/** Parses the payload of the client's `x` or `f`. */
export function parseCode(payload: Buffer): number | undefined {
  const digits = payload.toString('latin1', 0, payload.length - 1)
  return payload.at(-1) === 0 && /^\d{1,4}$/.test(digits) ? Number(digits) : undefined
}
