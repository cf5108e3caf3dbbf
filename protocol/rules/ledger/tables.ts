// The tables of the ledger: the log's head and tree, members, sequences, contracts, holds and
// accounts. Invariants: the rules write the tables in `coldLedgerTables` and never read them. An
// entry, its tree nodes, its index and the new head are written together. A refusal writes nothing.

import { assert } from '../../base/assert.ts'
import { formatCheckpoint } from '../../base/checkpoint.ts'
import {
  compareBytes,
  type FederationId,
  type Hash,
  type Sid,
  type SiteName,
} from '../../base/ids.ts'
import { append, root, type Frontier } from '../../base/merkle.ts'
import type { View } from '../../base/tables.ts'
import { microcredits, zeroMicrocredits, type Microcredits } from '../../base/units.ts'
import {
  logOrigin,
  type ContractOffer,
  type LastNumber,
  type SiteKeys,
  type TariffFields,
  type Usage,
} from './statement.ts'

/** The log of one site in one epoch, up to its newest entry. */
export interface LedgerHead {
  readonly site: SiteName
  readonly epoch: number
  readonly federation: FederationId
  readonly federationName: string
  readonly founder: SiteName
  readonly founderRoot: string
  readonly frontier: Frontier
}

/** The newest statement of one sequence, and the epoch of its author. */
export interface Direction {
  readonly e: number
  readonly n: number
  /** '' before the first of an epoch. */
  readonly sid: Sid | ''
  /** The author's own time, epoch ms. It never falls within a sequence. */
  readonly at: number
}

/** The keys of a member: those of its newest epoch, and the earlier ones. */
export interface MemberKeys {
  readonly genesis: Sid
  readonly epoch: number
  readonly root: string
  readonly keys: SiteKeys
  /** Oldest first. */
  readonly retired: readonly RetiredKeys[]
}

/** Keys that were replaced, and the statements for which they still count. */
export interface RetiredKeys {
  readonly epoch: number
  readonly keys: SiteKeys
  /** The public number of the `key` statement that replaced them; 0: the epoch ended. */
  readonly endedBy: number
  /** With `endedBy`: the last number of each sequence between sites; none for others. */
  readonly last: readonly LastNumber[]
}

/**
 * An admission, and the site that issued it. The founder's follows from the federation statement.
 */
export interface Admission {
  readonly site: SiteName
  readonly root: string
  /** '' for the founder, whose root key says which genesis is its own. */
  readonly genesis: Sid | ''
  readonly sponsor: SiteName
  readonly policy: Sid | ''
}

export interface KnownTariff extends TariffFields {
  readonly site: SiteName
  readonly sid: Sid
  /** The index of its entry in this log. */
  readonly index: number
}

/** A contract; `agreed` is '' until the host has agreed. */
export interface ContractRecord {
  readonly sid: Sid
  readonly home: SiteName
  readonly host: SiteName
  readonly terms: ContractOffer
  readonly agreed: Sid | ''
  /** When the home offered it, by the home. Holds follow within `contractLifeMs`. */
  readonly offeredEpochMs: number
  /** The index of the offer in this log. */
  readonly index: number
}

/** A usage that the home has not accepted yet. */
export interface OpenClaim {
  readonly sid: Sid
  /** Its number in the host's sequence. */
  readonly n: number
  readonly amount: Microcredits
  readonly final: 0 | 1
}

/**
 * asked → held → ended (`void` by the host, or `done`); asked → ended (`declined`). After the final
 * usage `accepted` and `asks` only approach one another. The hold is done when they meet, in
 * whatever order the statements of the two sites arrive.
 */
export interface HoldRecord {
  readonly sid: Sid
  readonly contract: Sid
  readonly home: SiteName
  readonly host: SiteName
  readonly amount: Microcredits
  readonly tasks: number
  /** When the home asked, by the home. */
  readonly askedEpochMs: number
  readonly validUntilEpochMs: number
  readonly state: 'asked' | 'held' | 'done' | 'declined' | 'void'
  /** Indexes in this log of the entry that asked, and of the one that ended it (0 while open). */
  readonly index: number
  readonly endedIndex: number
  /** All usage that was claimed. */
  readonly used: Usage
  readonly claimed: Microcredits
  readonly claimedFinal: 0 | 1
  /** When the host claimed last, by the host; 0 before. */
  readonly claimedEpochMs: number
  readonly accepted: Microcredits
  /** The last accepted claim and those after it, the oldest first; at most `openClaimsMax`. */
  readonly claims: readonly OpenClaim[]
  /** The allocation that pays; '' when the home's own credit does. */
  readonly grant: Sid | ''
  /** After the final usage: what the host finally asks for, at most the claim. */
  readonly asks: Microcredits
  /** The reason of the newest dispute; '' when nothing is disputed. */
  readonly disputed: string
  /** How much counts as accepted by the contract's clause. It moves nothing by itself. */
  readonly clause: Microcredits
}

/**
 * A proposal that waits for the other site. `n` is its number in its sequence, the time its
 * author's.
 */
export type Proposal = { readonly n: number; readonly atEpochMs: number } & (
  | {
      readonly kind: 'resolve'
      readonly from: SiteName
      readonly to: SiteName
      readonly hold: Sid
      readonly amount: Microcredits
    }
  | {
      readonly kind: 'settle'
      readonly from: SiteName
      readonly to: SiteName
      readonly creditor: SiteName
      readonly debtor: SiteName
      readonly amount: Microcredits
      readonly reference: string
    }
  | {
      readonly kind: 'reconcile'
      readonly from: SiteName
      readonly to: SiteName
      /** The author's newest statement before the offer. */
      readonly e: number
      readonly prev: Sid | ''
      readonly state: Hash
      /** Index in this log. After the agreement, what had ended before it may be forgotten. */
      readonly index: number
    }
)

/** An allocation, and what this log knows of its use. Only the grantee's log knows all of it. */
export interface GrantRecord {
  readonly sid: Sid
  readonly authority: SiteName
  readonly grantee: SiteName
  readonly name: string
  readonly amount: Microcredits
  readonly startsEpochMs: number
  readonly untilEpochMs: number
  /** Asked or held, and not spent. */
  readonly held: Microcredits
  readonly spent: Microcredits
}

/** The newest reconciliation of a pair. */
export interface Reconciled {
  readonly sid: Sid
  /** Index of the agreement in this log. */
  readonly index: number
  readonly state: Hash
  readonly atEpochMs: number
}

/** The terms of the whole federation. */
export interface PolicyRecord {
  readonly sid: Sid
  readonly version: number
  readonly witnesses: readonly SiteName[]
  readonly quorum: number
  readonly authorities: readonly SiteName[]
}

/** What `debtor` owes `creditor`, and has reserved there. All sums, never negative. */
export interface Account {
  readonly creditor: SiteName
  readonly debtor: SiteName
  /** Accepted in all. The balance of two sites is the difference of their two accounts. */
  readonly posted: Microcredits
  /** Asked and not yet answered. */
  readonly asked: Microcredits
  /** Held and not yet accepted. */
  readonly held: Microcredits
  /** Claimed and not yet accepted, a part of `held`. */
  readonly claimed: Microcredits
  /** Paid outside, or given up by the creditor. */
  readonly settled: Microcredits
}

export interface LedgerTables {
  /** key 'head' */
  ledgerHead: LedgerHead
  /**
   * key directionKey: `from>to`, for statements to or by the log's own site, and its own `site>*`
   */
  ledgerDirections: Direction
  /** key publicKey: public statements of all sites; those of others may have gaps */
  ledgerPublics: { readonly sid: Sid; readonly prev: Sid | '' }
  /** key site */
  ledgerMembers: MemberKeys
  /** key site */
  ledgerAdmissions: Admission
  /** key sid */
  ledgerTariffs: KnownTariff
  /** key `creditor>debtor` */
  ledgerCredits: { readonly limit: Microcredits }
  /** key `creditor>debtor` */
  ledgerAccounts: Account
  /** key sid of the offer */
  ledgerContracts: ContractRecord
  /** key sid */
  ledgerHolds: HoldRecord
  /** key sid of the proposal: open ones only */
  ledgerProposals: Proposal
  /** key sid */
  ledgerGrants: GrantRecord
  /** key 'federation' */
  ledgerPolicy: PolicyRecord
  /** key pairKey */
  ledgerReconciled: Reconciled
  /** key site: the author of this log has seen a proof that it lied, and gave it no credit since */
  ledgerFrozen: { readonly epoch: number; readonly sid: Sid }
  /** key authority: what it has paid this site for work on its allocations; not in the book */
  ledgerAllocationsPaid: Microcredits
  /** COLD, key entryKey(index): the leaf, a signed note */
  ledgerEntries: string
  /** COLD, key nodeKey(level, index): the hash of a complete subtree of 2^level leaves */
  ledgerNodes: Uint8Array
  /** COLD, key numberKey: the index of the entry with that number */
  ledgerNumbers: number
}

/** Tables that are too large for memory: the rules write them and never read them. */
export const coldLedgerTables: ReadonlySet<string> = new Set<keyof LedgerTables>([
  'ledgerEntries',
  'ledgerNodes',
  'ledgerNumbers',
])

const headKey = 'head'
const indexDigits = 12

export function entryKey(index: number): string {
  return String(index).padStart(indexDigits, '0')
}

export function nodeKey(level: number, index: number): string {
  return `${String(level).padStart(2, '0')}/${entryKey(index)}`
}

export function directionKey(from: SiteName, to: string): string {
  return `${from}>${to}`
}

/** The key of the public statement `n` of `site` in its epoch `e`. */
export function publicKey(site: SiteName, e: number, n: number): string {
  return numberKey(site, '*', { e, n })
}

/** The key of any statement. Two statements with one key prove a lie. */
export function numberKey(
  from: SiteName,
  to: string,
  at: { readonly e: number; readonly n: number },
): string {
  return `${directionKey(from, to)}#${at.e}/${entryKey(at.n)}`
}

/** The key of two sites, in either order. */
export function pairKey(left: SiteName, right: SiteName): string {
  return compareBytes(left, right) < 0 ? `${left}+${right}` : `${right}+${left}`
}

/** The log's head; undefined before `openLedger`. */
export function ledgerHead(view: View<LedgerTables>): LedgerHead | undefined {
  return view.get('ledgerHead', headKey)
}

/** The log's head, where there must be one. */
export function openHead(view: View<LedgerTables>): LedgerHead {
  const head = ledgerHead(view)
  assert(head, 'the ledger is open before it is used')
  return head
}

/** Sets up a log that has no entries yet. */
export function putHead(view: View<LedgerTables>, head: LedgerHead): void {
  view.put('ledgerHead', headKey, head)
}

/** Appends an entry, and stores its index under its number. Returns the index. */
export function appendEntry(
  view: View<LedgerTables>,
  entry: { readonly note: string; readonly number: string },
): number {
  const index = openHead(view).frontier.size
  view.put('ledgerEntries', entryKey(index), entry.note)
  view.put('ledgerNumbers', entry.number, index)
  appendLeaf(view, Buffer.from(entry.note))
  return index
}

/** Grows the tree by one leaf. */
export function appendLeaf(view: View<LedgerTables>, leaf: Uint8Array): void {
  const head = openHead(view)
  const { frontier, nodes } = append(head.frontier, leaf)
  for (const node of nodes) view.put('ledgerNodes', nodeKey(node.level, node.index), node.hash)
  putHead(view, { ...head, frontier })
}

export function account(view: View<LedgerTables>, creditor: SiteName, debtor: SiteName): Account {
  return (
    view.get('ledgerAccounts', directionKey(creditor, debtor)) ?? {
      creditor,
      debtor,
      posted: zeroMicrocredits,
      asked: zeroMicrocredits,
      held: zeroMicrocredits,
      claimed: zeroMicrocredits,
      settled: zeroMicrocredits,
    }
  )
}

/** The text that the log key signs for the newest head. */
export function checkpointText(view: View<LedgerTables>): string {
  const { site, federation, epoch, frontier } = openHead(view)
  const origin = logOrigin(site, federation, epoch)
  return formatCheckpoint({ origin, size: frontier.size, rootHash: root(frontier) })
}

export function freeOf({ amount, held, spent }: GrantRecord): Microcredits {
  const free = amount - held - spent
  return free > 0n ? microcredits(free) : zeroMicrocredits
}

export interface WitnessPolicy {
  readonly witnesses: readonly SiteName[]
  readonly quorum: number
}

/** The sites whose cosignatures count, and how many are enough; none without a policy. */
export function policyOf(view: View<LedgerTables>): WitnessPolicy {
  return view.get('ledgerPolicy', 'federation') ?? { witnesses: [], quorum: 0 }
}
