// Runs work with bounded concurrency. The command line and the console pages import this file too.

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
