// Maintains counts by key in a map that does not grow with the keys that it has ever had.

/** Adds `change` to the count of `key`, and deletes the entry when the count reaches 0. */
export function addCount<Key>(counts: Map<Key, number>, key: Key, change: number): void {
  const count = (counts.get(key) ?? 0) + change
  if (count === 0) counts.delete(key)
  else counts.set(key, count)
}
