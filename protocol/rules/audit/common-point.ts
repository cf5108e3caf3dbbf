// Finds the last statement of a sequence that two logs both have, and what each has after it
// [AUDIT-1].

import { directionKey, type Direction } from '../ledger/tables.ts'
import type { AuditedLog, Position, Sequence } from './audited-log.ts'

const emptyDirection: Direction = { e: 1, n: 0, sid: '', at: 0 }

/** Returns a negative number if `left` is earlier in the sequence. */
export function comparePositions(left: Position, right: Position): number {
  return left.e - right.e || left.n - right.n
}

export function lastOf(log: AuditedLog, { from, to }: Sequence): Direction {
  return log.directions.get(directionKey(from, to)) ?? emptyDirection
}

/** Returns the statement after which the replay started. */
export function startOf(log: AuditedLog, { from, to }: Sequence): Direction {
  return log.starts.get(directionKey(from, to)) ?? emptyDirection
}

/** Returns the last statement of each epoch, except those that ended before the initial snapshot. */
export function endsOf(log: AuditedLog, sequence: Sequence): Direction[] {
  const last = lastOf(log, sequence)
  const ends = log.ends.get(directionKey(sequence.from, sequence.to)) ?? []
  return [...ends.filter(({ e }) => e < last.e), last]
}

/** Returns the number of statements of an epoch, or Infinity if its end was pruned. */
export function lengthOf(log: AuditedLog, sequence: Sequence, epoch: number): number {
  if (epoch < startOf(log, sequence).e) return Infinity
  return endsOf(log, sequence).find(({ e }) => e === epoch)?.n ?? 0
}

export function commonPoint(left: AuditedLog, right: AuditedLog, sequence: Sequence): Position {
  const last = Math.min(lastOf(left, sequence).e, lastOf(right, sequence).e)
  const lengths = (e: number): number[] => [left, right].map((log) => lengthOf(log, sequence, e))
  // If both sites were restored, an old export may have statements of a closed epoch that both lost.
  const differing = [...endsOf(left, sequence), ...endsOf(right, sequence)]
    .map(({ e }) => e)
    .filter((e) => new Set(lengths(e).filter(Number.isFinite)).size > 1)
  const e = Math.min(last, ...differing)
  return { e, n: Math.min(...lengths(e)) }
}

/** Returns the statements of `log` after the common point, or undefined if there are none. */
export function excessOf(
  log: AuditedLog,
  other: AuditedLog,
  sequence: Sequence,
): { readonly count: number; readonly first: Position } | undefined {
  const point = commonPoint(log, other, sequence)
  const shared = (e: number): number => (e === point.e ? point.n : 0)
  const later = endsOf(log, sequence).filter(({ e, n }) => e >= point.e && n > shared(e))
  const [next] = later
  if (!next) return undefined
  const count = later.reduce((sum, { e, n }) => sum + n - shared(e), 0)
  return { count, first: { e: next.e, n: shared(next.e) + 1 } }
}

/** Returns the sequences between two sites that either log has, and that belong in both. */
export function sharedSequences(left: AuditedLog, right: AuditedLog): Sequence[] {
  const { site } = left
  const peers =
    site === right.site ? [...left.members.keys(), ...right.members.keys()] : [right.site]
  return [...new Set(peers)]
    .flatMap((peer) => [
      { from: site, to: peer },
      ...(peer === site ? [] : [{ from: peer, to: site }]),
    ])
    .filter(({ from, to }) =>
      [left, right].some((log) => log.directions.has(directionKey(from, to))),
    )
}
