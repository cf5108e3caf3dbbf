// Runs work with bounded concurrency and provides a buffer pool for it. All staging shares one pool
// of chunk-sized buffers, so its memory use does not grow with the number of transfers.
//
// Invariant: a caller that holds a buffer never waits for a second one.

/**
 * Runs `work` on every item, at most `parallel` at a time. After the first error no new work
 * starts, and the error is thrown once all started work has finished.
 */
export async function inParallel<Item>(
  items: Iterable<Item> | AsyncIterable<Item>,
  parallel: number,
  work: (item: Item) => Promise<void>,
): Promise<void> {
  const iterator =
    Symbol.asyncIterator in items ? items[Symbol.asyncIterator]() : items[Symbol.iterator]()
  const errors: unknown[] = []
  const worker = async (): Promise<void> => {
    try {
      while (errors.length === 0) {
        const next = await iterator.next()
        if (next.done) return
        await work(next.value)
      }
    } catch (error) {
      errors.push(error)
    }
  }
  await Promise.all(Array.from({ length: Math.min(parallel, countOf(items)) }, worker))
  if (errors.length === 0) return
  await iterator.return?.()
  throw errors[0]
}

/** Returns the size of a collection, or Infinity for any other iterable. */
function countOf(items: object): number {
  if (Array.isArray(items)) return items.length
  return items instanceof Map || items instanceof Set ? items.size : Infinity
}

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
