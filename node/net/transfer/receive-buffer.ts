// Buffers the data that a socket has received until it is read, in reused memory. With a new buffer
// per piece, garbage collection would take as long as the transfer itself.

/** TLS delivers one record at a time. */
const recordBytes = 16 * 1024
const fullBytes = 1024 * 1024
/** A paused socket still delivers the data that it has already read. */
const slackBytes = 8 * recordBytes

/** Options for `connect` with which the socket allocates no buffers of its own. */
export interface OnRead {
  readonly buffer: Uint8Array
  /** Returning false pauses the socket until `resume`. */
  callback(count: number): boolean
}

export interface Inbox {
  readonly onread: OnRead
  /** Appends data from a socket without `onread`. Returns false if the socket must pause. */
  push(bytes: Buffer): boolean
  /** Called when data has arrived. */
  onBytes: () => void
  bytes(): number
  /** Returns whether the socket is paused because the buffer is full. */
  isFull(): boolean
  /** Returns at most `max` bytes, which are valid until `reuse`. */
  take(max: number): Uint8Array
  /** Releases the bytes that were taken. Returns whether the socket should be resumed. */
  reuse(): boolean
}

export function openInbox(): Inbox {
  const record = Buffer.allocUnsafeSlow(recordBytes)
  let buffer = Buffer.allocUnsafeSlow(fullBytes + slackBytes)
  let start = 0
  let end = 0
  let isFull = false
  function append(bytes: Buffer, count: number): boolean {
    if (end + count > buffer.length) buffer = Buffer.concat([buffer], end + count + slackBytes)
    bytes.copy(buffer, end, 0, count)
    end += count
    isFull = end >= fullBytes
    inbox.onBytes()
    return !isFull
  }
  const inbox: Inbox = {
    onread: { buffer: record, callback: (count) => append(record, count) },
    push: (bytes) => append(bytes, bytes.length),
    onBytes: () => undefined,
    bytes: () => end - start,
    isFull: () => isFull,
    take(max) {
      const part = buffer.subarray(start, Math.min(end, start + max))
      start += part.length
      return part
    },
    reuse() {
      if (start < end) return false
      start = 0
      end = 0
      const wasFull = isFull
      isFull = false
      return wasFull
    },
  }
  return inbox
}
