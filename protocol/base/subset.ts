// Indexes the keys of a table whose records satisfy a predicate, such as open jobs, to avoid full
// scans.
//
// Invariants: an index is built on first use, and every change to the table is reported through
// `noteMember`. `has` depends only on the record, and every call passes the same function object.

type Records = ReadonlyMap<string, unknown>
type Has = (record: never) => boolean

const subsets = new WeakMap<Records, Map<Has, Set<string>>>()

/** Must be called after a record is written; undefined means that it was removed. */
export function noteMember(records: Records, key: string, record: unknown): void {
  for (const [has, keys] of subsets.get(records) ?? []) {
    if (record !== undefined && has(record as never)) keys.add(key)
    else keys.delete(key)
  }
}

export function subset(records: Records, has: Has): ReadonlySet<string> {
  let known = subsets.get(records)
  if (!known) subsets.set(records, (known = new Map<Has, Set<string>>()))
  let keys = known.get(has)
  if (!keys) {
    keys = new Set<string>()
    for (const [key, record] of records) if (has(record as never)) keys.add(key)
    known.set(has, keys)
  }
  return keys
}
