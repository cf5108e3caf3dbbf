// Defines the format of each table's records in a snapshot (snapshot.ts). Normative, see
// docs/internals/ledger.md.

import { assert } from '../../base/assert.ts'
import { fromHex, toHex } from '../../base/crypto.ts'
import type { Value } from '../../base/encoding.ts'
import {
  compareBytes,
  type FederationId,
  type Hash,
  type Sid,
  type SiteName,
} from '../../base/ids.ts'
import {
  amount,
  hash,
  hex,
  integer,
  list,
  literal,
  mapped,
  oneOf,
  record,
  selected,
  siteName,
  text,
  union,
  unshape,
  type Shape,
} from '../../base/shape.ts'
import { listedSitesMax } from './statement.ts'
import type { LedgerTables } from './tables.ts'

type Cold = 'ledgerEntries' | 'ledgerNodes' | 'ledgerNumbers'
export type SnapshotTable = Exclude<
  keyof LedgerTables,
  Cold | 'ledgerAllocationsPaid' | 'ledgerPurged' | 'decisions' | 'council' | 'grantors'
>

/** The structure of a schema, for the format reference. */
interface Described {
  readonly fields?: object
  /** The variants by kind. */
  readonly variants?: object
}

interface Codec<T> {
  /** The schema of the value in a line. */
  readonly shape: Shape<T> & Described
  readonly write: (value: T) => Value
}

const claimsMax = 1_024
const retiredMax = 4_096

function plain<T>(shape: Shape<T>): Codec<T> {
  return { shape, write: unshape }
}

function listOf<T>(codec: Codec<T>, max: number): Codec<readonly T[]> {
  return { shape: list(codec.shape, { max }), write: (values) => values.map(codec.write) }
}

const bytes32: Codec<Uint8Array> = {
  shape: mapped(hex({ bytes: 32 }), (digits) => fromHex(digits)!),
  write: toHex,
}

type Fields<T> = { readonly [K in keyof T]: Codec<T[K]> }

/** Converts a field name to snake case: `askedEpochMs` is written as `asked_epoch_ms`. */
function wireName(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
}

function recordOf<T>(fields: Fields<T>): Codec<T> {
  const all = Object.entries(fields) as [keyof T & string, Codec<unknown>][]
  const wire = record(Object.fromEntries(all.map(([name, { shape }]) => [wireName(name), shape])))
  return {
    shape: {
      fields: wire.fields,
      ...mapped(
        wire,
        (read) => Object.fromEntries(all.map(([name]) => [name, read[wireName(name)]])) as T,
      ),
    },
    write: (value) =>
      Object.fromEntries(all.map(([name, { write }]) => [wireName(name), write(value[name])])),
  }
}

type Kinds<T extends { readonly kind: string }> = {
  readonly [K in T['kind']]: Codec<Extract<T, { readonly kind: K }>>
}

function kindsOf<T extends { readonly kind: string }>(kinds: Kinds<T>): Codec<T> {
  const codecOf = (kind: unknown): Codec<T> | undefined =>
    Object.hasOwn(kinds, String(kind))
      ? (kinds[kind as T['kind']] as unknown as Codec<T>)
      : undefined
  const nothing = record({})
  const any = union('kind', Object.fromEntries(Object.keys(kinds).map((kind) => [kind, nothing])))
  const all = Object.entries(kinds) as [string, Codec<unknown>][]
  return {
    shape: {
      variants: Object.fromEntries(all.map(([kind, { shape }]) => [kind, shape])),
      ...selected((value) => {
        const kind =
          typeof value === 'object' && value !== null && 'kind' in value ? value.kind : undefined
        return codecOf(kind)?.shape ?? (any as Shape<unknown> as Shape<T>)
      }),
    },
    write(value) {
      const codec = codecOf(value.kind)
      assert(codec, `unknown record kind in snapshot: ${value.kind}`)
      return codec.write(value)
    },
  }
}

const number = plain(integer({ min: 0, max: Number.MAX_SAFE_INTEGER }))
const flag = plain(integer({ min: 0, max: 1 }) as Shape<0 | 1>)
const money = plain(amount())
const site = plain(siteName())
const siteOrEmpty = plain(text({ bytesMax: 63 }) as Shape<SiteName | ''>)
const sid = plain(hash() as Shape<Sid>)
const sidOrEmpty = plain(text({ bytesMax: 64, pattern: /^([0-9a-f]{64})?$/ }) as Shape<Sid | ''>)
const hashed = plain(hash() as Shape<Hash>)
const key = plain(hex({ bytes: 32 }))
const shortText = plain(text({ bytesMax: 4_096 }))

const usage = { tasks: number, core_s: number, gib_s: number }
const siteKeys = recordOf<LedgerTables['ledgerMembers']['keys']>({
  log: key,
  statement: key,
  witness: key,
  network: key,
})
const tariff = {
  task: money,
  core_hour: money,
  gib_hour: money,
  speed_permille: number,
  factor_permille_max: number,
  rounding: plain(literal('down')),
}
const sums = { posted: money, asked: money, held: money, claimed: money, settled: money }

type ProposalOf<K> = Extract<LedgerTables['ledgerProposals'], { readonly kind: K }>

export const codecs: { readonly [T in SnapshotTable]: Codec<LedgerTables[T]> } = {
  ledgerHead: recordOf<LedgerTables['ledgerHead']>({
    site,
    epoch: number,
    federation: plain(hash() as Shape<FederationId>),
    federationName: shortText,
    founder: site,
    founderRoot: key,
    frontier: recordOf({ size: number, peaks: listOf(bytes32, 53) }),
  }),
  ledgerDirections: recordOf<LedgerTables['ledgerDirections']>({
    e: number,
    n: number,
    sid: sidOrEmpty,
    at: number,
  }),
  ledgerPublics: recordOf<LedgerTables['ledgerPublics']>({ sid, prev: sidOrEmpty }),
  ledgerMembers: recordOf<LedgerTables['ledgerMembers']>({
    genesis: sid,
    epoch: number,
    root: key,
    keys: siteKeys,
    retired: listOf(
      recordOf({
        epoch: number,
        keys: siteKeys,
        endedBy: number,
        last: listOf(recordOf({ site, n: number }), listedSitesMax),
      }),
      retiredMax,
    ),
  }),
  ledgerAdmissions: recordOf<LedgerTables['ledgerAdmissions']>({
    site,
    root: key,
    genesis: sidOrEmpty,
    sponsor: site,
    policy: sidOrEmpty,
  }),
  ledgerTariffs: recordOf<LedgerTables['ledgerTariffs']>({ site, sid, index: number, ...tariff }),
  ledgerCredits: recordOf<LedgerTables['ledgerCredits']>({ limit: money }),
  ledgerAccounts: recordOf<LedgerTables['ledgerAccounts']>({
    creditor: site,
    debtor: site,
    ...sums,
  }),
  ledgerContracts: recordOf<LedgerTables['ledgerContracts']>({
    sid,
    home: site,
    host: site,
    terms: recordOf({
      side: plain(literal('offer')),
      job: hashed,
      auction: shortText,
      bid: hashed,
      tariff: sid,
      factor_permille: number,
      cores: number,
      memory_mib: number,
      walltime_s: number,
      lease_s: number,
      accept_s: number,
      tasks_max: number,
      interim_s: number,
      exposure_permille: number,
      auto_permille: number,
      arbiter: siteOrEmpty,
    }),
    agreed: sidOrEmpty,
    offeredEpochMs: number,
    index: number,
  }),
  ledgerHolds: recordOf<LedgerTables['ledgerHolds']>({
    sid,
    contract: sid,
    home: site,
    host: site,
    amount: money,
    tasks: number,
    askedEpochMs: number,
    validUntilEpochMs: number,
    state: plain(oneOf('asked', 'held', 'done', 'declined', 'void')),
    index: number,
    endedIndex: number,
    used: recordOf(usage),
    claimed: money,
    claimedFinal: flag,
    claimedEpochMs: number,
    accepted: money,
    claims: listOf(recordOf({ sid, n: number, amount: money, final: flag }), claimsMax),
    grant: sidOrEmpty,
    asks: money,
    disputed: shortText,
    clause: money,
  }),
  ledgerProposals: kindsOf<LedgerTables['ledgerProposals']>({
    resolve: recordOf<ProposalOf<'resolve'>>({
      kind: plain(literal('resolve')),
      n: number,
      from: site,
      to: site,
      hold: sid,
      amount: money,
      atEpochMs: number,
    }),
    settle: recordOf<ProposalOf<'settle'>>({
      kind: plain(literal('settle')),
      n: number,
      from: site,
      to: site,
      creditor: site,
      debtor: site,
      amount: money,
      reference: shortText,
      atEpochMs: number,
    }),
    reconcile: recordOf<ProposalOf<'reconcile'>>({
      kind: plain(literal('reconcile')),
      n: number,
      from: site,
      to: site,
      e: number,
      prev: sidOrEmpty,
      state: hashed,
      index: number,
      atEpochMs: number,
    }),
  }),
  ledgerGrants: recordOf<LedgerTables['ledgerGrants']>({
    sid,
    authority: site,
    grantee: site,
    name: shortText,
    amount: money,
    startsEpochMs: number,
    untilEpochMs: number,
    held: money,
    spent: money,
  }),
  ledgerPolicy: recordOf<LedgerTables['ledgerPolicy']>({
    sid,
    version: number,
    witnesses: listOf(site, 64),
    quorum: number,
    authorities: listOf(site, 64),
  }),
  ledgerReconciled: recordOf<LedgerTables['ledgerReconciled']>({
    sid,
    index: number,
    state: hashed,
    atEpochMs: number,
  }),
  ledgerFrozen: recordOf<LedgerTables['ledgerFrozen']>({ epoch: number, sid }),
}

/** Returns the name of a table in the snapshot, such as `accounts`. */
export function nameOf(table: SnapshotTable): string {
  return table.slice('ledger'.length).toLowerCase()
}

/** In the order of the text. */
export const snapshotTables = (Object.keys(codecs) as SnapshotTable[]).toSorted((a, b) =>
  compareBytes(nameOf(a), nameOf(b)),
)

/** The schema of each table's records, by the table's name in the snapshot. */
export const snapshotShapes: ReadonlyMap<string, Described> = new Map(
  snapshotTables.map((table) => [nameOf(table), codecs[table].shape]),
)
