// A pool of buffers. All staging shares one pool of chunk-sized buffers, so its memory use does not
// grow with the number of transfers.
//
// Invariant: a caller that holds a buffer never waits for a second one of the same pool.

export interface BufferPool {
  /** Lends a buffer for the duration of `work`, waiting if none is free. */
  lend<T>(work: (buffer: Buffer) => Promise<T>): Promise<T>
}

export function openBufferPool(size: {
  readonly count: number
  readonly bytes: number
}): BufferPool {
  const free: Buffer[] = []
  const waiting: ((buffer: Buffer) => void)[] = []
  let allocated = 0
  const take = (): Buffer | Promise<Buffer> => {
    const buffer = free.pop()
    if (buffer) return buffer
    if (allocated === size.count) return new Promise((resolve) => waiting.push(resolve))
    allocated++
    return Buffer.allocUnsafeSlow(size.bytes)
  }
  return {
    async lend(work) {
      const buffer = await take()
      try {
        return await work(buffer)
      } finally {
        const next = waiting.shift()
        if (next) next(buffer)
        else free.push(buffer)
      }
    },
  }
}
