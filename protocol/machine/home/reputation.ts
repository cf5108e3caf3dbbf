// Computes a site's reputation for use in job expressions, from this home's own ledger. Accepted
// claims raise it; amounts that a ruling deducted from claims lower it, and so do missed starts
// and tasks that fail only there [FAIL-8].
// `gridnode sites reputation` considers more factors (protocol/accounting/reputation.ts).

import type { SiteName } from '../../base/ids.ts'
import {
  clampMicrocredits,
  dayMs,
  microcredits,
  zeroMicrocredits,
  type Microcredits,
} from '../../base/units.ts'
import type { HoldRecord } from '../../rules/ledger/tables.ts'
import {
  holdWeightMax,
  scoreOf,
  weighByAge,
  withMissedStarts,
  type Weights,
} from '../../rules/market/reputation.ts'
import { isFrozen } from '../ledger/evidence.ts'
import type { StartRecord } from '../model/queue-records.ts'
import type { Turn } from '../model/turn.ts'

type Reader = Pick<Turn, 'now'> & {
  readonly view: Turn['view']
  readonly self: Pick<Turn['self'], 'site'>
}

/**
 * Returns 0 to 1,000: 500 for an unknown site, 0 for a provably dishonest one, 1,000 for this site.
 */
export function reputationOf(reader: Reader, site: SiteName): number {
  if (site === reader.self.site) return 1_000
  return (dealings(reader, site).get(site) ?? noDealings(reader, site)).standing
}

export interface Dealings {
  readonly standing: number
  /** Number of this home's tasks that the site has run and been paid for. */
  readonly tasks: number
  readonly accepted: Microcredits
  /** Amount claimed in excess of `accepted`. */
  readonly refused: Microcredits
}

/** [RECALL-5] Records whether a host started a task by the time that its bid stated. */
export function noteStartKept(turn: Turn, host: SiteName, isKept: boolean): void {
  if (host === turn.self.site) return
  const known = startsOf(turn, host)
  const field = isKept ? 'kept' : 'missed'
  turn.view.put('startRecords', host, { ...known, [field]: known[field] + 1_000 })
}

/** A negative number withdraws starts. */
export function noteMissedStarts(turn: Turn, host: SiteName, starts: number): void {
  const known = startsOf(turn, host)
  const missed = Math.max(0, known.missed + starts * 1_000)
  turn.view.put('startRecords', host, { ...known, missed })
}

export function startsOf({ view, now }: Pick<Reader, 'view' | 'now'>, host: SiteName): StartRecord {
  const known = view.get('startRecords', host)
  const { kept = 0, missed = 0, epochMs = now } = known ?? {}
  // Decay applies by whole days, so that rounding does not erode a record that changes often.
  const ageMs = Math.max(0, now - epochMs - ((now - epochMs) % dayMs))
  const decayed = (value: number): number => Number(weighByAge(BigInt(value), ageMs))
  return { ...known, kept: decayed(kept), missed: decayed(missed), epochMs: epochMs + ageMs }
}

function standingOf(
  reader: Pick<Reader, 'view' | 'now'>,
  host: SiteName,
  weights: Weights,
): number {
  if (isFrozen(reader.view, host)) return 0
  const starts = startsOf(reader, host)
  const isSuspended = (starts.failures?.suspendedUntilEpochMs ?? 0) > reader.now
  return withMissedStarts(scoreOf(weights, isSuspended), starts)
}

/** [FAIL-8] Returns whether the claim was made while tasks failed at its host. */
function isForFailures(view: Reader['view'], { host, claimedEpochMs }: HoldRecord): boolean {
  const periods = view.get('startRecords', host)?.failures?.periods ?? []
  return periods.some(
    (one) => one.fromEpochMs <= claimedEpochMs && claimedEpochMs <= one.untilEpochMs,
  )
}

export function noDealings(reader: Pick<Reader, 'view' | 'now'>, site: SiteName): Dealings {
  const none = zeroMicrocredits
  const standing = standingOf(reader, site, { kept: none, failed: none })
  return { standing, tasks: 0, accepted: none, refused: none }
}

/** Summarizes the work that each host has done for this home, or the work of the host `only`. */
export function dealings(
  { view, self, now }: Reader,
  only?: SiteName,
): ReadonlyMap<SiteName, Dealings> {
  const sums = new Map<
    SiteName,
    {
      kept: bigint
      failed: bigint
      tasks: number
      accepted: bigint
      refused: bigint
    }
  >()
  const holds =
    only === undefined ? view.entries('ledgerHolds') : view.having('ledgerHolds', doneAt, only)
  for (const [, hold] of holds) {
    const { home, host, state, claimed, accepted } = hold
    if (home !== self.site || host === home || state !== 'done') continue
    const sum = sums.getOrInsert(host, {
      kept: 0n,
      failed: 0n,
      tasks: 0,
      accepted: 0n,
      refused: 0n,
    })
    const age = Math.max(0, now - hold.claimedEpochMs)
    const refused = claimed > accepted ? claimed - accepted : 0n
    if (!isForFailures(view, hold)) sum.kept += weighByAge(bounded(accepted), age)
    sum.failed += weighByAge(bounded(refused), age)
    sum.tasks += hold.tasks
    sum.accepted += accepted
    sum.refused += refused
  }
  return new Map(
    [...sums].map(([host, { kept, failed, tasks, accepted, refused }]) => [
      host,
      {
        standing: standingOf({ view, now }, host, {
          kept: microcredits(kept),
          failed: microcredits(failed),
        }),
        tasks,
        accepted: clampMicrocredits(accepted),
        refused: clampMicrocredits(refused),
      },
    ]),
  )
}

function doneAt({ state, host }: HoldRecord): string | undefined {
  return state === 'done' ? host : undefined
}

function bounded(value: bigint): bigint {
  return value < holdWeightMax ? value : holdWeightMax
}
