// Finds the records of a table with the smallest values without a full scan, such as the next timer
// or the newest job. Each `numberOf` function has a heap, which is built on first use.
//
// Invariants: every change to such a table is reported through `noteChange`. Stale heap entries are
// skipped, and removed when they reach the top. `numberOf` depends only on the record, and every
// call passes the same function object.

type Records = ReadonlyMap<string, unknown>
type NumberOf = (record: never) => number
type Entry = readonly [key: string, value: number]

const heaps = new WeakMap<Records, Map<NumberOf, Entry[]>>()

/** The `numberOf` function for a table of numbers. */
export const itself = (record: number): number => record

/** Must be called after `key` is set to `record`; undefined means that it was removed. */
export function noteChange(records: Records, key: string, record: unknown): void {
  if (record === undefined) return
  for (const [numberOf, heap] of heaps.get(records) ?? []) {
    // Drop a heap that is mostly stale; the next query rebuilds it.
    if (heap.length > 4 * records.size + 1_024) heaps.get(records)?.delete(numberOf)
    else add(heap, [key, numberOf(record as never)])
  }
}

/** Returns the smallest number of a table's records, or undefined if it is empty. */
export function smallest(records: Records, numberOf: NumberOf = itself): number | undefined {
  return withValidTop(records, numberOf)[0]?.[1]
}

/** Returns the keys of all records whose number is at most `max`, in unspecified order. */
export function keysUpTo(records: Records, max: number, numberOf: NumberOf = itself): Set<string> {
  const heap = withValidTop(records, numberOf)
  const found = new Set<string>()
  const left = [0]
  for (let at = left.pop(); at !== undefined; at = left.pop()) {
    const entry = heap[at]
    if (!entry || entry[1] > max) continue
    const record = records.get(entry[0])
    if (record !== undefined && numberOf(record as never) === entry[1]) found.add(entry[0])
    left.push(2 * at + 1, 2 * at + 2)
  }
  return found
}

function withValidTop(records: Records, numberOf: NumberOf): Entry[] {
  const heap = heapOf(records, numberOf)
  for (let top = heap[0]; top; top = heap[0]) {
    const record = records.get(top[0])
    if (record !== undefined && numberOf(record as never) === top[1]) break
    removeFirst(heap)
  }
  return heap
}

function heapOf(records: Records, numberOf: NumberOf): Entry[] {
  let all = heaps.get(records)
  if (!all) heaps.set(records, (all = new Map<NumberOf, Entry[]>()))
  const known = all.get(numberOf)
  if (known) return known
  // A sorted array is a valid heap.
  const heap = [...records]
    .map(([key, record]): Entry => [key, numberOf(record as never)])
    .sort((a, b) => a[1] - b[1])
  all.set(numberOf, heap)
  return heap
}

function add(heap: Entry[], entry: Entry): void {
  let at = heap.length
  while (at > 0) {
    const above = (at - 1) >> 1
    if (heap[above]![1] <= entry[1]) break
    heap[at] = heap[above]!
    at = above
  }
  heap[at] = entry
}

function removeFirst(heap: Entry[]): void {
  const last = heap.pop()
  if (!last || heap.length === 0) return
  let at = 0
  for (;;) {
    const left = 2 * at + 1
    const [one, other] = [heap[left], heap[left + 1]]
    if (!one) break
    const below = other && other[1] < one[1] ? left + 1 : left
    if (heap[below]![1] >= last[1]) break
    heap[at] = heap[below]!
    at = below
  }
  heap[at] = last
}
