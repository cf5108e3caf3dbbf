// Defines the charge of a credit hold with its credit notes, and finds the open requests for one.

import type { JobId, Sid, SiteName } from '../../base/ids.ts'
import type { View } from '../../base/tables.ts'
import type { Microcredits } from '../../base/units.ts'
import { creditRequestOf, type CreditNote, type CreditRequest } from './billing-references.ts'
import type { LedgerTables, Proposal } from './tables.ts'

export interface Charge {
  readonly hold: Sid
  readonly home: SiteName
  readonly host: SiteName
  readonly job: JobId
  readonly grant: Sid | ''
  readonly claimed: Microcredits
  readonly accepted: Microcredits
  readonly notes: readonly CreditNote[]
}

export interface OpenCreditRequest extends CreditRequest {
  readonly sid: Sid
  readonly home: SiteName
  readonly host: SiteName
}

/** Returns the most that further credit notes may refund. */
export function uncredited({ accepted, notes }: Charge): bigint {
  const left = notes.reduce((rest: bigint, { amount }) => rest - amount, accepted)
  return left > 0n ? left : 0n
}

export function requestIn(
  sid: string,
  proposal: Proposal | undefined,
): OpenCreditRequest | undefined {
  if (proposal?.kind !== 'settle') return undefined
  const request = creditRequestOf(proposal)
  return request && { ...request, sid: sid as Sid, home: proposal.from, host: proposal.to }
}

/** Returns the oldest first. */
export function openCreditRequests(view: Pick<View<LedgerTables>, 'entries'>): OpenCreditRequest[] {
  return [...view.entries('ledgerProposals')]
    .sort(([, a], [, b]) => a.atEpochMs - b.atEpochMs || a.n - b.n)
    .flatMap(([sid, proposal]) => requestIn(sid, proposal) ?? [])
}
