// Maps tables to database keys: each table has a number, and a key is `<number>:<key>`. Invariant:
// a number is never reused, even after its table is removed. Number 0 is reserved for the store
// itself.

import { assert } from '../../protocol/base/assert.ts'
import type { volatileQueueTables } from '../../protocol/machine/model/queue-records.ts'
import { coldTables, volatileTables, type CoreTables } from '../../protocol/machine/model/tables.ts'

type Volatile =
  | 'links'
  | 'offers'
  | 'otherProtocols'
  | 'moduleLists'
  | 'capacity'
  | 'offerState'
  | 'addresses'
  | 'counters'
  | 'ownHeads'
  | 'evidenceSent'
  | 'headsOwed'
  | 'begun'
  | 'heardPeers'
  | 'histories'
  | 'receiptsOwed'
  | 'pendingSnapshot'
  | 'queueUse'
  | 'spending'
  | 'tokenUse'
  | 'roster'
  | 'exchanged'
  | 'liveTranches'
  | 'unreached'
  | 'callsWaiting'
  | 'submitRefusals'
  | 'hostJobCharacters'
  | 'payerScores'
  | 'answeredCalls'
  | 'openQuestions'
  | 'offerFactor'
  | 'quotes'
  | 'ownFigures'
  | 'tariffsByRates'
  | 'tariffsAsked'
  | 'stagings'
  | 'calendar'
  | 'requestTests'
  | 'requestTesting'
  | 'dissenters'
  | 'joining'
  | 'series'
  | 'localFaults'
  | 'declines'
  | (typeof volatileQueueTables)[number]
/** A migration empties these. Until then, their records count in the checksum of the database. */
type Retired = 'outdated' | 'documentsCount'
type StoredTable = Exclude<keyof CoreTables, Volatile> | Retired

/** The store's own records: the layout version and the commit marks. */
export const ownNamespace = 0

const prefixDigits = 3

const numbers: Readonly<Record<StoredTable, number>> = {
  ledgerHead: 1,
  ledgerDirections: 2,
  ledgerPublics: 3,
  ledgerMembers: 4,
  ledgerAdmissions: 5,
  ledgerTariffs: 6,
  ledgerCredits: 7,
  ledgerAccounts: 8,
  ledgerContracts: 9,
  ledgerHolds: 10,
  ledgerEntries: 11,
  ledgerNodes: 12,
  ledgerNumbers: 14,
  ledgerProposals: 15,
  ledgerGrants: 16,
  ledgerPolicy: 17,
  ledgerReconciled: 18,
  ledgerFrozen: 19,
  ledgerAllocationsPaid: 20,
  ledgerPurged: 170,
  archiveQueues: 171,
  archivePages: 172,
  jobUsageKeys: 173,
  spentDays: 174,
  usageErasures: 175,
  creditOutcomes: 210,
  creditSources: 125,
  departed: 121,
  blocked: 122,
  allocationUsage: 123,
  projectUsage: 124,
  federationNote: 32,
  charter: 60,
  heads: 61,
  cosigned: 62,
  challenges: 63,
  quarantine: 64,
  proofsOwed: 65,
  holdChecks: 66,
  evidence: 67,
  receiptsWanted: 68,
  receiptsMissing: 69,
  receipts: 70,
  receiptPlaces: 77,
  digestDay: 71,
  digests: 72,
  digestRecords: 73,
  snapshots: 74,
  pruned: 75,
  daysSaid: 76,
  documentsKept: 78,
  documentsCount: 79,
  documentLines: 80,
  clauseWatch: 81,
  jobOrders: 82,
  trancheOrders: 83,
  hostOrders: 84,
  children: 85,
  used: 86,
  drained: 87,
  inherited: 88,
  pulsesHeard: 89,
  pulsesAnswered: 90,
  guestsEnded: 91,
  usageMonths: 92,
  keys: 93,
  notices: 94,
  projects: 95,
  acts: 96,
  jobUsage: 97,
  allowancesTold: 98,
  topups: 120,
  members: 33,
  invites: 34,
  delivery: 35,
  outbox: 36,
  troubles: 37,
  offerSequence: 38,
  tariffNotes: 39,
  ownTariff: 40,
  jobs: 41,
  jobNotes: 42,
  auctions: 43,
  auctionKeys: 44,
  homeContracts: 45,
  homeTranches: 46,
  homeTasks: 47,
  openBids: 48,
  hostContracts: 49,
  hostJobs: 50,
  hostTranches: 51,
  hostTasks: 52,
  timers: 53,
  exposed: 54,
  reconciles: 55,
  payments: 56,
  rulings: 57,
  jobPieces: 126,
  sitePieces: 127,
  siteRates: 128,
  suppliedFiles: 129,
  poolAccounts: 135,
  accountHistory: 136,
  startRecords: 140,
  guestLosses: 143,
  archive: 150,
  archivedTables: 151,
  archivedJobs: 152,
  jobIndex: 153,
  jobLookups: 154,
  purgeQueue: 155,
  purgeHours: 156,
  archivedOwners: 157,
  archivedHosts: 158,
  spoolChunks: 160,
  spoolContents: 161,
  spoolFiles: 162,
  spoolUnowned: 163,
  spoolOwners: 164,
  spoolOwnerPages: 165,
  spoolTotals: 166,
  allowances: 180,
  termSpending: 181,
  claimedGroups: 182,
  decisions: 200,
  council: 201,
  grantors: 202,
  ballots: 203,
  arrivals: 204,
  closing: 205,
  outdated: 206,
}

/** Tables that survive a restart, in order of their numbers. */
export const storedTables: readonly string[] = Object.keys(numbers)

/** Volatile tables are not stored. */
export function isStored(table: string): boolean {
  return !volatileTables.has(table)
}

/** Stored tables that are also held in memory while the daemon runs. */
const hotStoredTables: readonly string[] = storedTables.filter(isHot)

export function isHot(table: string): boolean {
  return table !== 'archive' && !coldTables.has(table)
}

export function namespaceOf(table: string): number {
  assert(Object.hasOwn(numbers, table), `the table ${table} has a number in the keyspace`)
  return numbers[table as StoredTable]
}

const hotTablesByPrefix = new Map(
  hotStoredTables.map((table) => [prefixOf(namespaceOf(table)), table]),
)

/** Returns the table of a stored key, if it is hot. */
export function hotTableOf(stored: string): string | undefined {
  return hotTablesByPrefix.get(stored.slice(0, prefixDigits))
}

/** Returns the fewest key ranges that cover all hot tables and no cold one. */
export function hotRanges(): ReturnType<typeof boundsOf>[] {
  const ranges: { first: string; end: string }[] = []
  let last: (typeof ranges)[number] | undefined
  for (const table of storedTables.toSorted((a, b) => namespaceOf(a) - namespaceOf(b))) {
    const { first, end } = boundsOf(namespaceOf(table))
    if (!isHot(table)) last = undefined
    else if (last) last.end = end
    else ranges.push((last = { first, end }))
  }
  return ranges
}

export function storedKey(namespace: number, key: string): string {
  return `${prefixOf(namespace)}:${key}`
}

/** Returns the key range of a namespace: `first` is inclusive and `end` exclusive. */
export function boundsOf(namespace: number): { readonly first: string; readonly end: string } {
  const prefix = prefixOf(namespace)
  return { first: `${prefix}:`, end: `${prefix};` }
}

/** Strips the namespace prefix from a stored key. */
export function innerKey(stored: string): string {
  return stored.slice(prefixDigits + 1)
}

function prefixOf(namespace: number): string {
  return String(namespace).padStart(prefixDigits, '0')
}
