// Indexes the keys of a table by a predicate, such as open jobs, or by a value, such as the tranches
// of each job, to avoid full scans.
//
// Invariants: an index is built on first use, and every change to the table is reported through
// `noteMember`. `has` and `groupOf` depend only on the record, and every call passes the same
// function object.

type Records = ReadonlyMap<string, unknown>
type Has = (record: never) => boolean
/** Returns undefined for a record that belongs to no group. */
type GroupOf = (record: never) => string | undefined
/** Most groups have one key, for which a set would cost ten times the memory. */
type Groups = Map<string, string | Set<string>>

const subsets = new WeakMap<Records, Map<Has, Set<string>>>()
const groupings = new WeakMap<Records, Map<GroupOf, Groups>>()
const noKeys: ReadonlySet<string> = new Set()

/** Must be called after a record is written; undefined means that it was or is absent. */
export function noteMember(records: Records, key: string, before: unknown, after: unknown): void {
  for (const [has, keys] of subsets.get(records) ?? []) {
    if (after !== undefined && has(after as never)) keys.add(key)
    else keys.delete(key)
  }
  for (const [groupOf, groups] of groupings.get(records) ?? []) {
    const was = before === undefined ? undefined : groupOf(before as never)
    const is = after === undefined ? undefined : groupOf(after as never)
    if (was === is) continue
    if (was !== undefined) leave(groups, was, key)
    if (is !== undefined) join(groups, is, key)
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

export function group(records: Records, groupOf: GroupOf, name: string): ReadonlySet<string> {
  let known = groupings.get(records)
  if (!known) groupings.set(records, (known = new Map<GroupOf, Groups>()))
  let groups = known.get(groupOf)
  if (!groups) {
    groups = new Map()
    for (const [key, record] of records) {
      const own = groupOf(record as never)
      if (own !== undefined) join(groups, own, key)
    }
    known.set(groupOf, groups)
  }
  const keys = groups.get(name) ?? noKeys
  return typeof keys === 'string' ? new Set([keys]) : keys
}

function join(groups: Groups, name: string, key: string): void {
  const keys = groups.get(name)
  if (keys === undefined) groups.set(name, key)
  else if (typeof keys === 'string') groups.set(name, new Set([keys, key]))
  else keys.add(key)
}

function leave(groups: Groups, name: string, key: string): void {
  const keys = groups.get(name)
  if (typeof keys === 'object' && keys.size > 1) keys.delete(key)
  else groups.delete(name)
}
