// Runs work with bounded concurrency. The command line and the console pages import this file too.

/**
 * Runs `work` on every item, at most `parallel` at a time. After an error no new work starts.
 * Once all started work has finished, the error of the earliest item is thrown, so that the message
 * does not depend on timing.
 */
export async function inParallel<Item>(
  items: Iterable<Item> | AsyncIterable<Item>,
  parallel: number,
  work: (item: Item) => Promise<void>,
): Promise<void> {
  const iterator =
    Symbol.asyncIterator in items ? items[Symbol.asyncIterator]() : items[Symbol.iterator]()
  const errors = new Map<number, unknown>()
  let started = 0
  const worker = async (): Promise<void> => {
    while (errors.size === 0) {
      const position = started++
      try {
        const next = await iterator.next()
        if (next.done) return
        await work(next.value)
      } catch (error) {
        errors.set(position, error)
      }
    }
  }
  await Promise.all(Array.from({ length: Math.min(parallel, countOf(items)) }, worker))
  if (errors.size === 0) return
  await iterator.return?.()
  throw errors.get(Math.min(...errors.keys()))
}

/** Returns the size of a collection, or Infinity for any other iterable. */
function countOf(items: object): number {
  if (Array.isArray(items)) return items.length
  return items instanceof Map || items instanceof Set ? items.size : Infinity
}
