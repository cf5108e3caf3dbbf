// Checks invariant I10 from the raw bytes: a snapshot commits to the state that the preceding
// entries produce. The snapshot file is read from beside the database. Its root must be the state
// in the log, and its head that of the entries. Its sequences, credit, accounts and allocations are
// recomputed from the entries.

import { createHash } from 'node:crypto'
import { treeHash, type Leaf, type Log } from './log-bytes.ts'
import { requireThat } from './oracle.ts'
import { holdSums } from './sums.ts'

type Row = { readonly [field: string]: unknown }

export function checkSnapshots(log: Log): void {
  const { leaves, machine, site } = log
  // Statements that a restored site recovers from its earlier epochs are in its log in a different
  // order.
  if (machine.restores > 0) return
  for (const [index, { kind, body }] of leaves.entries()) {
    if (kind !== 'snapshot' || body['from'] !== site) continue
    const text = machine.snapshots.get(body['size'] as number)
    requireThat(
      body['size'] === index,
      'I10',
      () => `${site}: snapshot ${index} is of ${String(body['size'])} entries`,
    )
    // A crash may have occurred before the snapshot file was written.
    if (text !== undefined) checkSnapshot(site, text, { state: body['state'], leaves, index })
  }
}

function checkSnapshot(
  site: string,
  text: string,
  {
    state,
    leaves,
    index,
  }: {
    readonly state: unknown
    readonly leaves: readonly Leaf[]
    readonly index: number
  },
): void {
  const lines = text.slice(0, -1).split('\n')
  const told = (what: string) => () => `${site}: snapshot ${index}: ${what}`
  const found = treeHash(lines).toString('hex')
  requireThat(
    found === state,
    'I10',
    told(`its text makes ${found}, the log names ${String(state)}`),
  )
  const tables = tablesOf(lines)
  const before = leaves.slice(0, index)
  const head = tables.get('head')?.get('head')?.['frontier'] as {
    readonly size: number
    readonly peaks: readonly string[]
  }
  const root = treeHash(before.map(({ note }) => note)).toString('hex')
  requireThat(
    head.size === index && rootOf(head.peaks) === root,
    'I10',
    told('its head is another'),
  )
  for (const [name, expected] of [
    ['directions', directionsOf(site, before)],
    ['credits', creditsOf(before)],
    ['accounts', postedOf(before)],
    ['grants', spentOf(before)],
  ] as const) {
    for (const [key, fields] of expected) {
      const row = tables.get(name)?.get(key)
      for (const [field, value] of Object.entries(fields)) {
        requireThat(
          row?.[field] === value,
          'I10',
          told(
            `${name} ${key}: ${field} is ` +
              `${String(row?.[field])}, the entries make ${String(value)}`,
          ),
        )
      }
    }
  }
}

function tablesOf(lines: readonly string[]): Map<string, Map<string, Row>> {
  const tables = new Map<string, Map<string, Row>>()
  for (const line of lines.slice(1)) {
    const [table, key, row] = JSON.parse(line) as [string, string, Row]
    const rows = tables.get(table) ?? new Map<string, Row>()
    tables.set(table, rows.set(key, row))
  }
  return tables
}

/** RFC 6962: computes the root from complete subtrees, widest first. */
function rootOf(peaks: readonly string[]): string {
  const bytes = peaks.map((peak) => Buffer.from(peak, 'hex'))
  const joined = bytes.reduceRight((right, left) =>
    createHash('sha256').update(Uint8Array.of(1)).update(left).update(right).digest(),
  )
  return joined.toString('hex')
}

/** Omits sequences that the other site has closed because a site started a new epoch. */
function directionsOf(site: string, leaves: readonly Leaf[]): Map<string, Row> {
  const directions = new Map<string, Row>()
  if (leaves.some(({ kind, body }) => kind === 'genesis' && body['e'] !== 1)) return directions
  for (const { kind, sid, body } of leaves) {
    const { from, to, e, n } = body as { from: string; to: string; e: number; n: number }
    if (kind === 'federation' || (to === '*' && from !== site)) continue
    directions.set(`${from}>${to}`, { e, n, sid })
  }
  return directions
}

function creditsOf(leaves: readonly Leaf[]): Map<string, Row> {
  const credits = new Map<string, Row>()
  for (const { kind, body } of leaves) {
    if (kind !== 'credit') continue
    credits.set(`${String(body['from'])}>${String(body['to'])}`, { limit: body['limit'] })
  }
  return credits
}

/** For each pair of sites, excluding payments from allocations. */
function postedOf(leaves: readonly Leaf[]): Map<string, Row> {
  return summed(leaves, (body) =>
    body['grant'] === '' ? [`${String(body['to'])}>${String(body['from'])}`, 'posted'] : undefined,
  )
}

function spentOf(leaves: readonly Leaf[]): Map<string, Row> {
  const known = new Set(leaves.filter(({ kind }) => kind === 'grant').map(({ sid }) => sid))
  return summed(leaves, (body) =>
    known.has(body['grant'] as string) ? [body['grant'] as string, 'spent'] : undefined,
  )
}

function summed(
  leaves: readonly Leaf[],
  of: (hold: Row) => readonly [string, string] | undefined,
): Map<string, Row> {
  const bodies = new Map(leaves.map(({ sid, body }) => [sid, body]))
  const sums = new Map<string, { field: string; sum: bigint }>()
  for (const [sid, { accepted }] of holdSums(leaves.map(({ note }) => note))) {
    const place = of(bodies.get(sid) ?? {})
    if (!place || accepted === 0n) continue
    const known = sums.get(place[0])?.sum ?? 0n
    sums.set(place[0], { field: place[1], sum: known + accepted })
  }
  return new Map([...sums].map(([key, { field, sum }]) => [key, { [field]: String(sum) }]))
}
