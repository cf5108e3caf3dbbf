// A browser shim for the parts of Node.js's `Buffer` that protocol/ uses. Importing node-crypto.ts
// installs it.

const utf8 = new TextEncoder()
const fromUtf8 = new TextDecoder('utf-8', { ignoreBOM: true })
const piece = 8_192

class Bytes extends Uint8Array<ArrayBuffer> {
  override toString(encoding = 'utf8'): string {
    if (encoding === 'utf8') return fromUtf8.decode(this)
    if (encoding === 'hex') return this.toHex()
    if (encoding === 'base64') return this.toBase64()
    if (encoding === 'base64url') return this.toBase64({ alphabet: encoding, omitPadding: true })
    let latin1 = ''
    for (let at = 0; at < this.length; at += piece) {
      latin1 += String.fromCharCode(...this.subarray(at, at + piece))
    }
    return latin1
  }

  readUInt32LE(at = 0): number {
    return new DataView(this.buffer, this.byteOffset).getUint32(at, true)
  }

  write(text: string, at: number, encoding: string): number {
    const bytes = bytesFrom(text, encoding)
    this.set(bytes, at)
    return bytes.length
  }

  compare(other: Uint8Array, from = 0, to = other.length, start = 0, end = this.length): number {
    return compare(this.subarray(start, end), other.subarray(from, to))
  }
}

/** `Bytes`, typed with the constructor overloads of its parent class. */
const BytesConstructor = Bytes as unknown as {
  new (of: number | ArrayLike<number>): Bytes
  new (of: ArrayBuffer, at?: number, length?: number): Bytes
}

function compare(left: Uint8Array, right: Uint8Array): number {
  const length = Math.min(left.length, right.length)
  for (let at = 0; at < length; at++) {
    if (left[at] !== right[at]) return left[at]! < right[at]! ? -1 : 1
  }
  return Math.sign(left.length - right.length)
}

function bytesFrom(text: string, encoding = 'utf8'): Bytes {
  if (encoding === 'utf8') return new BytesConstructor(utf8.encode(text))
  if (encoding === 'latin1')
    return new BytesConstructor(text.split('').map((one) => one.charCodeAt(0)))
  try {
    if (encoding === 'hex') return new BytesConstructor(Uint8Array.fromHex(text))
    const alphabet = encoding === 'base64url' ? encoding : 'base64'
    return new BytesConstructor(Uint8Array.fromBase64(text, { alphabet }))
  } catch {
    // Node.js accepts invalid text too. The caller detects it by encoding the result again.
    return new BytesConstructor(0)
  }
}

export const buffer = {
  from(of: string | ArrayBuffer | ArrayLike<number>, second?: string | number, length?: number) {
    if (typeof of === 'string') return bytesFrom(of, second as string | undefined)
    return of instanceof ArrayBuffer
      ? new BytesConstructor(of, second as number | undefined, length)
      : new BytesConstructor(of)
  },
  alloc: (length: number) => new BytesConstructor(length),
  allocUnsafe: (length: number) => new BytesConstructor(length),
  byteLength: (text: string) => utf8.encode(text).length,
  compare,
  concat(parts: readonly Uint8Array[]) {
    const all = new BytesConstructor(parts.reduce((sum, { length }) => sum + length, 0))
    let at = 0
    for (const part of parts) {
      all.set(part, at)
      at += part.length
    }
    return all
  },
}
