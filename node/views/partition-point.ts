// Binary search in a sorted list.

/** Returns the number of leading items for which `isBefore` holds. It must hold for no later item. */
export function partitionPoint<Item>(
  list: readonly Item[],
  isBefore: (item: Item) => boolean,
): number {
  let [low, high] = [0, list.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (isBefore(list[middle]!)) low = middle + 1
    else high = middle
  }
  return low
}
