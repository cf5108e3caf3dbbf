// Defines the ledger tables: the log's head and tree, members, sequences, contracts, credit holds
// and accounts. Invariants: the rules write the tables in `coldLedgerTables` but never read them.
// An entry, its tree nodes, its index and the new head are written together. A refusal writes
// nothing.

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
import type { Consent, Motion, Vote } from './motion.ts'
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
  /** '' before the first statement of an epoch. */
  readonly sid: Sid | ''
  /** The author's timestamp, epoch ms. It never decreases within a sequence. */
  readonly at: number
}

/** A member's current and retired keys. */
export interface MemberKeys {
  readonly genesis: Sid
  readonly epoch: number
  readonly root: string
  readonly keys: SiteKeys
  /** Oldest first. */
  readonly retired: readonly RetiredKeys[]
}

/** Keys that were replaced, and the statements for which they remain valid. */
export interface RetiredKeys {
  readonly epoch: number
  readonly keys: SiteKeys
  /** The public number of the `key` statement that replaced them, or 0 if their epoch ended. */
  readonly endedBy: number
  /**
   * If `endedBy` is set: the last valid number in each sequence to another site; 0 if not listed.
   */
  readonly last: readonly LastNumber[]
}

/** An admission and its sponsor. The founder's admission derives from the federation statement. */
export interface Admission {
  readonly site: SiteName
  readonly root: string
  /** '' for the founder, whose genesis is identified by its root key. */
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
  /** Time of the offer, by the home's clock. Holds must follow within `contractLifeMs`. */
  readonly offeredEpochMs: number
  /** The index of the offer in this log. */
  readonly index: number
  /** The highest `endedIndex` of its archived credit holds; not in snapshots. */
  readonly archivedHoldIndex?: number
}

/** A usage claim that the home has not yet accepted. */
export interface OpenClaim {
  readonly sid: Sid
  /** Its number in the host's sequence. */
  readonly n: number
  readonly amount: Microcredits
  readonly final: 0 | 1
}

/**
 * A credit hold: `asked` → `held` → `done` or `void` (by the host); or `asked` → `declined`. After
 * the final usage, `accepted` and `asks` only converge. The hold is done when they meet, in
 * whatever order the two sites' statements arrive.
 */
export interface HoldRecord {
  readonly sid: Sid
  readonly contract: Sid
  readonly home: SiteName
  readonly host: SiteName
  readonly amount: Microcredits
  readonly tasks: number
  /** Time of the request, by the home's clock. */
  readonly askedEpochMs: number
  readonly validUntilEpochMs: number
  readonly state: 'asked' | 'held' | 'done' | 'declined' | 'void'
  /** Indexes in this log of the entries that requested and ended the hold (0 while it is open). */
  readonly index: number
  readonly endedIndex: number
  /** Total claimed usage. */
  readonly used: Usage
  readonly claimed: Microcredits
  readonly claimedFinal: 0 | 1
  /** Time of the latest claim, by the host's clock; 0 if there is none. */
  readonly claimedEpochMs: number
  readonly accepted: Microcredits
  /** The last accepted claim and all later ones, oldest first; at most `openClaimsMax`. */
  readonly claims: readonly OpenClaim[]
  /** The allocation that pays; '' for the home's credit. */
  readonly grant: Sid | ''
  /** The amount that the host still demands after the final usage, at most the claim. */
  readonly asks: Microcredits
  /** The reason of the latest dispute; '' if the hold is not disputed. */
  readonly disputed: string
  /** The amount deemed accepted under the contract's clause. It transfers no credit by itself. */
  readonly clause: Microcredits
}

/** A proposal that awaits the other site, with its sequence number and the author's timestamp. */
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
      /** Index in this log. After the agreement, records that ended before it may be purged. */
      readonly index: number
    }
)

/** An allocation and its use according to this log. Only the grantee's log has the complete use. */
export interface GrantRecord {
  readonly sid: Sid
  readonly authority: SiteName
  readonly grantee: SiteName
  readonly name: string
  readonly amount: Microcredits
  readonly startsEpochMs: number
  readonly untilEpochMs: number
  /** Amount requested or reserved, and not yet spent. */
  readonly held: Microcredits
  readonly spent: Microcredits
}

/** The latest reconciliation of a pair. */
export interface Reconciled {
  readonly sid: Sid
  /** Index of the agreement in this log. */
  readonly index: number
  readonly state: Hash
  readonly atEpochMs: number
}

/** What the reconciliations of a pair have purged; see retention.ts. */
export interface PurgeCutoff {
  /** Credit holds that ended before this entry. */
  readonly index: number
  /** Contracts offered before this time that have no remaining credit hold. */
  readonly contractsEpochMs: number
}

/** The federation-wide policy. */
export interface PolicyRecord {
  readonly sid: Sid
  readonly version: number
  readonly witnesses: readonly SiteName[]
  readonly quorum: number
  readonly authorities: readonly SiteName[]
}

/** An adopted motion, and the votes that prove its adoption. */
export interface Decision {
  readonly id: Hash
  /** Its position among the decisions that this site has adopted. */
  readonly index: number
  readonly motion: Motion
  readonly votes: readonly Vote[]
  /** The administrators' votes. */
  readonly consents?: readonly Consent[]
}

/** The amounts that `debtor` owes or has reserved at `creditor`. They are never negative. */
export interface Account {
  readonly creditor: SiteName
  readonly debtor: SiteName
  /** Total accepted. The balance between two sites is the difference of their two accounts. */
  readonly posted: Microcredits
  /** Requested in credit holds that the host has not yet granted or declined. */
  readonly asked: Microcredits
  /** Reserved by credit holds and not yet accepted. */
  readonly held: Microcredits
  /** Claimed and not yet accepted; part of `held`. */
  readonly claimed: Microcredits
  /** Paid externally, or written off by the creditor. */
  readonly settled: Microcredits
}

export interface LedgerTables {
  /** Key: 'head'. */
  ledgerHead: LedgerHead
  /** Key: `directionKey`. The sequences to or from the log's site, including its `site>*`. */
  ledgerDirections: Direction
  /** Key: `publicKey`. Public statements of all sites; those of other sites may have gaps. */
  ledgerPublics: { readonly sid: Sid; readonly prev: Sid | '' }
  /** Key: site. */
  ledgerMembers: MemberKeys
  /** Key: site. */
  ledgerAdmissions: Admission
  /** Key: sid. */
  ledgerTariffs: KnownTariff
  /** Key: `creditor>debtor`. */
  ledgerCredits: { readonly limit: Microcredits }
  /** Key: `creditor>debtor`. */
  ledgerAccounts: Account
  /** Key: sid of the offer. */
  ledgerContracts: ContractRecord
  /** Key: sid. */
  ledgerHolds: HoldRecord
  /** Key: sid of the proposal. Contains only open proposals. */
  ledgerProposals: Proposal
  /** Key: sid. */
  ledgerGrants: GrantRecord
  /** Key: 'federation'. */
  ledgerPolicy: PolicyRecord
  /** Key: `pairKey`. */
  ledgerReconciled: Reconciled
  /** Key: `pairKey`. Not in snapshots. */
  ledgerPurged: PurgeCutoff
  /** Key: site. Sites proven to have misbehaved that have not been granted credit since. */
  ledgerFrozen: { readonly epoch: number; readonly sid: Sid }
  /** Key: authority. Total that it has paid this site for its allocations; not in snapshots. */
  ledgerAllocationsPaid: Microcredits
  /** Key: `entryKey(index)`. Not in snapshots. */
  decisions: Decision
  /** Key: 'federation'. The latest decision, which overrides `ledgerPolicy`; not in snapshots. */
  council: Decision
  /**
   * Key: site. Authorities of any decision; not in snapshots. `isUsed` is set once the log has a
   * grant that the founder's policy does not permit.
   */
  grantors: { readonly isUsed: boolean }
  /** Cold. Key: `entryKey(index)`. The leaf, which is a signed note. */
  ledgerEntries: string
  /** Cold. Key: `nodeKey(level, index)`. The hash of a complete subtree of 2^level leaves. */
  ledgerNodes: Uint8Array
  /** Cold. Key: `numberKey`. The index of the entry with that number. */
  ledgerNumbers: number
}

/** Tables that are too large for memory. The rules write them but never read them. */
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

/** Returns the table key of public statement `n` of `site` in epoch `e`. */
export function publicKey(site: SiteName, e: number, n: number): string {
  return numberKey(site, '*', { e, n })
}

/** Returns the table key of a statement. Two statements with the same key prove equivocation. */
export function numberKey(
  from: SiteName,
  to: string,
  at: { readonly e: number; readonly n: number },
): string {
  return `${directionKey(from, to)}#${at.e}/${entryKey(at.n)}`
}

/** Returns the table key of an unordered pair of sites. */
export function pairKey(left: SiteName, right: SiteName): string {
  return compareBytes(left, right) < 0 ? `${left}+${right}` : `${right}+${left}`
}

/** Returns the log's head, or undefined before `openLedger`. */
export function ledgerHead(view: View<LedgerTables>): LedgerHead | undefined {
  return view.get('ledgerHead', headKey)
}

/** Returns the head of a log that must be open. */
export function openHead(view: View<LedgerTables>): LedgerHead {
  const head = ledgerHead(view)
  assert(head, 'the ledger must be opened before use')
  return head
}

/** Stores the log's head. */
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

/** Appends a leaf to the Merkle tree. */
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

/** Returns the checkpoint text of the current head, for the log key to sign. */
export function checkpointText(view: View<LedgerTables>): string {
  const { site, federation, epoch, frontier } = openHead(view)
  const origin = logOrigin(site, federation, epoch)
  return formatCheckpoint({ origin, size: frontier.size, rootHash: root(frontier) })
}

export function freeOf({ amount, held, spent }: GrantRecord): Microcredits {
  const free = amount - held - spent
  return free > 0n ? microcredits(free) : zeroMicrocredits
}

/** Returns the latest decision, or undefined while the founder alone sets the policy. */
export function councilOf(view: Pick<View<LedgerTables>, 'get'>): Decision | undefined {
  return view.get('council', 'federation')
}

/** Returns the policy in effect. It is empty and has version 0 if none was set. */
export function policyOf(view: Pick<View<LedgerTables>, 'get'>): Omit<PolicyRecord, 'sid'> {
  const policy = councilOf(view)?.motion ?? view.get('ledgerPolicy', 'federation')
  return policy ?? { version: 0, witnesses: [], quorum: 0, authorities: [] }
}
