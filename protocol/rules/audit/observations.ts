// Collects what an audit needs from a log's statements besides their effect on the accounts.

import type { Hash, SiteName } from '../../base/ids.ts'
import { offerLagMs } from '../ledger/billing-time.ts'
import { decisionOrigin } from '../ledger/decisions.ts'
import {
  everybody,
  type ParsedStatement,
  type PlacedStatement,
  type StatementOf,
} from '../ledger/statement.ts'
import { directionKey, publicKey, type Direction } from '../ledger/tables.ts'

/** A head of another log, as recorded by a `heads` statement in this log. */
interface RecordedHead {
  readonly index: number
  readonly origin: string
  readonly size: number
  /** Hexadecimal. */
  readonly root: string
}

export interface Observations {
  /** The newest recorded heads of other logs, at most `recordedHeadsMax`. */
  readonly headsSaid: readonly RecordedHead[]
  /** [GOVERN-12] The decisions that the site has recorded in its current epoch, by id and number. */
  readonly recordedDecisions: ReadonlyMap<string, { readonly number: number; readonly id: Hash }>
  /** Key `from>to`. The sequences in the initial snapshot. */
  readonly starts: ReadonlyMap<string, Direction>
  /** Key `from>to`. The last statement of each epoch of a sequence, oldest first. */
  readonly ends: ReadonlyMap<string, readonly Direction[]>
  /** The date of the first replayed entry. */
  readonly fromEpochMs: number
  /** The newest time in any statement. */
  readonly newestEpochMs: number
  /** [AUDIT-2] The last date in the log that the site has read from its clock. */
  readonly saidUntilEpochMs: number
}

interface Observer {
  entry(read: ParsedStatement, at: { readonly index: number; readonly isSound: boolean }): void
  /** By `publicKey`. */
  readonly publicDates: ReadonlyMap<string, number>
  summary(): Observations
}

const recordedHeadsMax = 4_096

export function openObserver(self: SiteName, starts: Observations['starts']): Observer {
  const ends = new Map(Array.from(starts, ([key, start]) => [key, [start]]))
  const recordedDecisions = new Map<string, { number: number; id: Hash }>()
  const publicDates = new Map<string, number>()
  let headsSaid: RecordedHead[] = []
  let fromEpochMs: number | undefined
  let newestEpochMs = 0
  let saidUntilEpochMs = 0
  let epoch = starts.get(directionKey(self, everybody))?.e ?? 1
  const lastDate = (from: string, to: string): number =>
    ends.get(directionKey(from as SiteName, to))?.at(-1)?.at ?? 0
  /** Keys are declared offline, and a date may have been raised to suit another [CLOCK-7]. */
  const isClockReading = ({ kind, to, at }: PlacedStatement): boolean =>
    kind !== 'genesis' &&
    kind !== 'key' &&
    at > lastDate(self, to) &&
    (kind !== 'contract' || at !== lastDate(to, self) - offerLagMs)
  const noteHeads = ({ heads, e }: StatementOf<'heads'>, index: number, isSound: boolean): void => {
    for (const { origin, size, root } of heads) {
      // A missing decision can make the statements that record it unsound.
      if (origin === decisionOrigin && e === epoch)
        recordedDecisions.set(`${root} ${size}`, { number: size, id: root })
      if (origin !== decisionOrigin && isSound) headsSaid.push({ index, origin, size, root })
    }
    if (headsSaid.length > 2 * recordedHeadsMax) headsSaid = headsSaid.slice(-recordedHeadsMax)
  }
  return {
    entry({ statement, sid }, { index, isSound }) {
      fromEpochMs ??= statement.at
      newestEpochMs = Math.max(newestEpochMs, statement.at)
      if (statement.kind === 'heads' && statement.from === self)
        noteHeads(statement, index, isSound)
      if (!isSound || statement.kind === 'federation') return
      const { from, to, e, n, at } = statement
      if (from === self && statement.kind === 'genesis') {
        epoch = e
        recordedDecisions.clear()
      }
      if (to === everybody && statement.kind !== 'genesis' && statement.kind !== 'key')
        publicDates.set(publicKey(from, e, n), at)
      const isIssued = from === self && e === epoch
      if (isIssued && isClockReading(statement)) saidUntilEpochMs = at
      if (to === everybody && !isIssued) return
      const key = directionKey(from, to)
      const epochs = ends.get(key) ?? []
      if (epochs.at(-1)?.e === e) epochs.pop()
      else ends.set(key, epochs)
      epochs.push({ e, n, sid, at })
    },
    publicDates,
    summary: () => ({
      headsSaid: headsSaid.slice(-recordedHeadsMax),
      recordedDecisions: new Map(recordedDecisions),
      starts,
      ends: new Map(Array.from(ends, ([key, epochs]) => [key, [...epochs]])),
      fromEpochMs: fromEpochMs ?? 0,
      newestEpochMs,
      saidUntilEpochMs,
    }),
  }
}
