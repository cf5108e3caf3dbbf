// Records valid inputs from simulated runs of three sites: their messages, their signed notes, the
// events at each site, and snapshots of their records.

import type { Value } from '../../protocol/base/encoding.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import type { Signer, Verifier } from '../../protocol/base/note.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import type { Event } from '../../protocol/machine/model/events.ts'
import { encodeMessage, type Message } from '../../protocol/machine/model/messages.ts'
import type { Self } from '../../protocol/machine/model/tables.ts'
import { moduleListOf } from '../../protocol/rules/jobs/platform/module-list.ts'
import { encodeEvidence, type Evidence } from '../../protocol/rules/ledger/evidence.ts'
import { ledgerText } from '../../protocol/rules/ledger/snapshot.ts'
import {
  logOrigin,
  parseStatement,
  type ParsedStatement,
} from '../../protocol/rules/ledger/statement.ts'
import { another, shownLog, signedText } from '../attacks/liar.ts'
import { view, type Site } from '../protocol/machine/pair.ts'
import { seededRandom, type Random } from '../sim/random.ts'
import { identityOf } from '../sim/site/identity.ts'
import { mutateDocument } from './mutate-value.ts'
import { mutateText } from './mutate.ts'
import type { Pool } from './pool.ts'
import { racingEvents } from './racing.ts'
import { walk, type TestEvent } from './traffic.ts'

/** A snapshot of a site's records. */
export interface Moment {
  readonly site: SiteName
  readonly self: Self
  readonly tables: Tables
  readonly nowMs: number
}

/** A message, and the state of its recipient when it arrived. */
export interface Occasion {
  readonly moment: Moment
  readonly from: SiteName
  readonly encoded: string
}

export interface Corpus {
  /** The encoded messages, with several of each kind. */
  readonly messages: readonly string[]
  /** The sender of each message. */
  readonly authors: ReadonlyMap<string, SiteName>
  readonly events: readonly Event[]
  /** Signed notes of every kind, including jobs smaller than 16 KiB. */
  readonly notes: readonly string[]
  readonly heads: readonly string[]
  readonly cosigned: readonly string[]
  readonly proofs: readonly string[]
  readonly evidence: readonly string[]
  readonly books: readonly string[]
  /** The first snapshots belong to `occasions`, in the same order. */
  readonly moments: readonly Moment[]
  readonly occasions: readonly Occasion[]
  readonly verifier: Verifier
  readonly logVerifier: Verifier
  readonly witnesses: readonly Verifier[]
  /** The first entries of the first site's log. */
  readonly leaves: readonly string[]
  readonly statements: readonly ParsedStatement[]
  /** A host's task reports, in their wire format. */
  readonly reports: Value
  verifierOf(site: SiteName): Verifier | undefined
  mutated(text: string, random: Random, pool: Pool): string
  /** Returns the names of the signers of the notes in the text. */
  signers(text: string): Set<string>
}

/** Mutates any text, whatever its format. */
export function mutated(text: string, random: Random, pool: Pool): string {
  if (random.bernoulli(600)) return mutateDocument(text, random, pool)
  return mutateText(text, random, [pool.text(random)])
}

/** The walk with rentals and interruptible jobs. It has its own quota of every kind of message. */
const rentalsSeed = 4
/** The same for the walk with copies. */
const copiesSeed = 5
const perKindMax = 40
const momentsMax = 36
const perKindOccasionsMax = 8

let recorded: Corpus | undefined

/** Recorded once, and identical in every process. */
export function corpus(): Corpus {
  recorded ??= record()
  return recorded
}

function record(): Corpus {
  const messages = new Map<string, Set<string>>()
  const authors = new Map<string, SiteName>()
  const events = new Map<string, Event[]>()
  const moments: Moment[] = []
  const random = seededRandom(1, 'corpus')
  const keep = (kind: string, encoded: string, from: SiteName): void => {
    const known = messages.get(kind) ?? new Set()
    messages.set(kind, known)
    if (known.size >= perKindMax) return
    known.add(encoded)
    authors.set(encoded, from)
  }
  const occasions: (Occasion & { kind: string })[] = []
  const heard = new Map<string, number>()
  let last: readonly Site[] = []
  for (const seed of [1, 2, 3, rentalsSeed, copiesSeed]) {
    let steps = 0
    const hasRentals = seed === rentalsSeed
    const hasQuota = hasRentals || seed === copiesSeed
    if (hasQuota) heard.clear()
    const [size, turns] = hasQuota ? [3, 12] : [seed === 1 ? 3 : 4, 30]
    const { world, sites } = walk(size, turns, seededRandom(seed, 'corpus walk'), {
      hasRentals,
      said(from, to, encoded, nowMs) {
        const kind = kindOf(encoded)
        if (kind !== 'gossip') keep(hasQuota ? `${seed} ${kind}` : kind, encoded, from.name)
        const rare = kind === 'gossip' ? 0 : Math.max(5, 400 / (1 + (heard.get(kind) ?? 0)))
        heard.set(kind, (heard.get(kind) ?? 0) + 1)
        const known = occasions.filter(({ kind: other }) => other === kind).length
        if (
          known < perKindOccasionsMax * (seed / 3) &&
          (copyFields.includes(kind) || random.bernoulli(rare))
        ) {
          occasions.push({ kind, moment: momentOf(to, nowMs), from: from.name, encoded })
        }
        return [encoded]
      },
      happens(site, testEvent) {
        if (seed === copiesSeed) return racingEvents(site, testEvent)
        const known = events.get(testEvent.kind) ?? []
        events.set(testEvent.kind, known)
        if (known.length < perKindMax || random.bernoulli(20)) {
          known[known.length < perKindMax ? known.length : random.int(perKindMax)] = {
            ...testEvent,
            at: 0,
          } as Event
        }
        return [testEvent]
      },
      after(site, nowMs) {
        if (++steps % 60 !== 0 || moments.length >= momentsMax * (seed / 3)) return
        moments.push(momentOf(site, nowMs))
      },
    })
    if (!hasQuota) last = sites
    for (const site of sites) moments.push(momentOf(site, world.nowMs))
  }
  for (const message of rareMessages(last)) {
    keep(`rare ${message.kind}`, encodeMessage(message), last[0]!.name)
  }
  return sorted(
    [...messages.values()].flatMap((set) => [...set]),
    {
      authors,
      events: [...events.values()].flat(),
      occasions,
      sites: last,
      moments: [...occasions.map(({ moment }) => moment), ...moments],
    },
  )
}

/** Messages with these fields are rare, so each counts as a kind of its own. */
export const copyFields = ['"copy":1', '"at_gate":1', '"start":1']

function kindOf(encoded: string): string {
  if (!encoded.startsWith('{')) return 'gossip'
  return (
    copyFields.find((field) => encoded.includes(field)) ?? (JSON.parse(encoded) as Message).kind
  )
}

export function momentOf(site: Site, nowMs: number): Moment {
  const tables = new Map([...site.tables].map(([name, all]) => [name, new Map(all)]))
  return { site: site.name, self: site.self, tables, nowMs }
}

/** Returns the messages that occur only after misbehavior or data loss. */
function rareMessages(sites: readonly Site[]): Message[] {
  const [one, two] = sites as [Site, Site]
  const notes = entriesOf(one).slice(-8)
  const [tranche = 'ab'.repeat(8)] = [...view(one).entries('homeTranches')].map(([id]) => id)
  const transfer = { bytes_done: 2 ** 25, bytes_total: 2 ** 26, ms: 900 }
  const staged = { home: transfer, urls: transfer, unpacking: 1, throttled: 1 }
  return [
    {
      kind: 'reports',
      reports: [
        { tranche: tranche as never, revision: 3, phase: 'staging', tasks: [], staged, drops: 1 },
      ],
    },
    {
      kind: 'contract_closed',
      contract: 'ab'.repeat(8) as never,
      finding: { user: 'ada', node: 'n1', tasks: 3, detail: 'exit code 1' },
    },
    { kind: 'modules_wanted' },
    {
      kind: 'modules',
      ...moduleListOf([{ name: 'gcc/9.3' }, { name: 'mpi/4', parents: ['gcc/9.3'] }], {
        separators: '.',
        loaded: [],
      }).modules,
    },
    { kind: 'history_wanted', issued_e: 1, issued: 0, received_e: 1, received: 2, cursor: '' },
    {
      kind: 'history',
      issued: notes.slice(0, 2),
      issued_end: 0,
      received: notes.slice(2, 5),
      received_end: 1,
      publics: notes.slice(5),
      publics_end: 1,
      pruned: 0,
      cursor: '',
    },
    {
      kind: 'close_wanted',
      epoch: 2,
      ends: 1,
      issued: 3,
      last: 'ab'.repeat(32),
      have: 2,
      have_e: 1,
    },
    { kind: 'documents_wanted', tranche: tranche as never },
    { kind: 'peers_wanted', contract: tranche as never, machines: [{ task: 1, address: '::1' }] },
    {
      kind: 'peers',
      contract: tranche as never,
      machines: [{ site: 'b.example' as SiteName, address: 'n1.b.example' }],
    },
    {
      kind: 'receipts_wanted',
      numbers: [
        { e: 1, n: 1 },
        { e: 1, n: 2 },
      ],
    },
    { kind: 'auction_closed', auction: 'ab'.repeat(8) },
    { kind: 'pulse', at: 1_750_000_000_000, leased: 'ab'.repeat(32) as never },
    { kind: 'pulse', at: 1, leased: 'ab'.repeat(32) as never, down_until_ms: 3_600_001 },
    {
      kind: 'acks',
      acks: [
        {
          tranche: tranche as never,
          revision: 2,
          directive: 'go',
          lease_seconds: 60,
          taken: '',
          dropped: '1-3',
          loss: 'replaced',
        },
      ],
    },
    { kind: 'pulse_heard', at: 1_750_000_000_000, lease_seconds: 60 },
    { kind: 'evidence_known', known: [{ accused: two.name, epoch: 1 }] },
    {
      kind: 'control',
      tranche: tranche as never,
      orders: [
        { n: 1, verb: 'signal', signal: 'USR1', tasks: '1-4' },
        { n: 2, verb: 'cancel', signal: '', tasks: '2' },
        { n: 3, verb: 'connect', signal: '', tasks: '3' },
      ],
    },
    {
      kind: 'controlled',
      tranche: tranche as never,
      through: 2,
      refused: [{ n: 1, words: 'it has ended' }],
    },
    {
      kind: 'documents',
      contract: 'ab'.repeat(8) as never,
      tranche: tranche as never,
      job: notes[0] ?? '',
      restarts: 0,
      number: 100_000_001,
      first_task_number: 100_000_002,
      document: {
        salt: 'ab'.repeat(16),
        tasks: '1-4',
        inputs: { tree: 'ab'.repeat(32) as never, bytes: 9 },
      },
    },
    ...evidenceOf(sites).map((document): Message => ({ kind: 'evidence', document })),
  ]
}

/** Evidence of each kind against the last site. */
function evidenceOf(sites: readonly Site[]): string[] {
  const liar = sites.at(-1)!
  const signer = liar.self.signer.statement
  const log = { name: liar.name, federation: liar.self.federation, log: liar.identity.log }
  const [left, right] = [shownLog(log, ['a', 'b', 'c']), shownLog(log, ['a', 'x', 'c'])]
  const said = entriesOf(liar).find(
    (note) => note.includes(`"from":"${liar.name}"`) && note.startsWith('gridnode/v1/credit'),
  )!
  const documents: Evidence[] = [
    { kind: 'fork_head', first: left.head, second: right.head },
    {
      kind: 'fork_leaf',
      first: { leaf: 'b', proof: left.receipt(1) },
      second: { leaf: 'x', proof: right.receipt(1) },
    },
    { kind: 'double_number', first: said, second: another(signer, said, { limit: 1n }) },
    { kind: 'malformed', note: signedText(signer, 'credit', '{"a": 1}') },
    { kind: 'fell', first: said, second: said },
    { kind: 'overcharge', usage: said, hold: said, contract: said, tariff: said },
  ]
  return documents.map(encodeEvidence)
}

function entriesOf(site: Site): string[] {
  return [...site.cold]
    .filter(([key]) => key.startsWith('ledgerEntries/'))
    .map(([, note]) => note as string)
}

interface Raw {
  readonly authors: ReadonlyMap<string, SiteName>
  readonly events: readonly Event[]
  readonly moments: readonly Moment[]
  readonly occasions: readonly Occasion[]
  readonly sites: readonly Site[]
}

function sorted(
  messages: readonly string[],
  { authors, events, moments, occasions, sites }: Raw,
): Corpus {
  const notes = new Set<string>()
  const [heads, proofs] = [new Set<string>(), new Set<string>()]
  const visit = (value: unknown): void => {
    if (typeof value === 'object' && value !== null) Object.values(value).forEach(visit)
    if (typeof value !== 'string') return
    if (value.startsWith('{')) visit(JSON.parse(value))
    if (!value.includes('\n\n— ')) return
    if (value.startsWith('gridnode/v1/')) notes.add(value)
    else if (value.startsWith('c2sp.org/')) proofs.add(value)
    else heads.add(value)
  }
  for (const message of messages) visit(JSON.parse(message))
  for (const site of sites) for (const note of entriesOf(site)) notes.add(note)
  const cosigned = sites.flatMap((site) =>
    [...view(site).entries('ownHeads')].map(([, own]) => own.note),
  )
  const withLines = [...proofs].map((proof) => proof.slice(proof.indexOf('\n\n') + 2))
  const [first, second] = [identityOf(0), identityOf(1)]
  const federation = sites[0]!.self.federation
  const few = fewOfEach([...notes])
  const reports = messages
    .map((message) => JSON.parse(message) as Message)
    .flatMap((message) => (message.kind === 'reports' ? message.reports : []))
    .flatMap(({ tasks }) => tasks)
    .slice(0, 3)
  return {
    messages,
    authors,
    events,
    moments,
    occasions,
    notes: few,
    heads: [...heads].slice(0, 60),
    cosigned: [...cosigned, ...withLines, ...heads].slice(0, 60),
    proofs: [...proofs].slice(0, 60),
    evidence: evidenceOf(sites),
    books: sites.map((site) => ledgerText(view(site))),
    verifier: verifierOf(first.signer.statement),
    logVerifier: { name: logOrigin(first.site, federation, 1), publicKey: first.log.publicKey },
    witnesses: [first, second].map(({ witness }) => verifierOf(witness)),
    leaves: entriesOf(sites[0]!).slice(0, 60),
    statements: few.map(parseStatement).flatMap((one) => (one.ok ? [one.value] : [])),
    reports: reports as unknown as Value,
    mutated,
    verifierOf(site) {
      const signer = sites.find(({ name }) => name === site)?.self.signer.statement
      return signer && verifierOf(signer)
    },
    signers: (text) =>
      new Set([...text.matchAll(/— ([a-z0-9.-]+)\/gridnode/g)].map(([, name]) => name!)),
  }
}

function verifierOf({ name, key }: Signer): Verifier {
  return { name, publicKey: key.publicKey }
}

function fewOfEach(notes: readonly string[]): string[] {
  const counts = new Map<string, number>()
  return notes.filter((note) => {
    const newerKey = /"(start_ms|interruptible|next_ms|notice_s)":/.exec(note)?.[1] ?? ''
    const kind = `${note.slice(0, note.indexOf('\n'))} ${newerKey}`
    const count = (counts.get(kind) ?? 0) + 1
    counts.set(kind, count)
    return count <= 15
  })
}

/** Returns the event with the time of the snapshot to which it is applied. */
export function at(event: Event | TestEvent, nowMs: number): Event {
  return { ...event, at: nowMs } as Event
}
