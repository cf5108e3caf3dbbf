// A browser shim for the parts of Node.js's `Buffer` that protocol/ uses. Importing node-crypto.ts
// installs it.

const utf8 = new TextEncoder()
const fromUtf8 = new TextDecoder('utf-8', { ignoreBOM: true })
const piece = 8_192

class Bytes extends Uint8Array<ArrayBuffer> {
  override toString(encoding = 'utf8'): string {
    if (encoding === 'utf8') return fromUtf8.decode(this)
    if (encoding === 'hex') {
      let text = ''
      for (const byte of this) text += byte.toString(16).padStart(2, '0')
      return text
    }
    let latin1 = ''
    for (let at = 0; at < this.length; at += piece) {
      latin1 += String.fromCharCode(...this.subarray(at, at + piece))
    }
    if (encoding === 'latin1' || encoding === 'binary') return latin1
    const base64 = btoa(latin1)
    return encoding === 'base64'
      ? base64
      : base64.replaceAll('+', '-').replaceAll('/', '_').replace(/=+$/, '')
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
  if (encoding === 'hex') {
    return new BytesConstructor((text.match(/../g) ?? []).map((pair) => Number.parseInt(pair, 16)))
  }
  const latin1 =
    encoding === 'latin1' ? text : binary(text.replaceAll('-', '+').replaceAll('_', '/'))
  const bytes = new BytesConstructor(latin1.length)
  for (let at = 0; at < latin1.length; at++) bytes[at] = latin1.charCodeAt(at)
  return bytes
}

/** Returns '' for invalid base64. The caller detects that by encoding the result again. */
function binary(base64: string): string {
  try {
    return atob(base64)
  } catch {
    return ''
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
