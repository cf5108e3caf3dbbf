// Simulates sites in memory, step by step. Messages are delivered only when a test requests it, so
// that the test can substitute its own. Scheduler and staging activity is injected as events.

import { keyPairFromSeed, sha256, sha256Hex, toHex } from '../../../protocol/base/crypto.ts'
import type { Sid, SiteName } from '../../../protocol/base/ids.ts'
import { rangesValues } from '../../../protocol/base/ranges.ts'
import { applyWrites, draft, type Draft, type Tables } from '../../../protocol/base/tables.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import { historyFor } from '../../../protocol/machine/ledger/history.ts'
import type { CapacityRecord } from '../../../protocol/machine/model/capacity-records.ts'
import type { Effect } from '../../../protocol/machine/model/effects.ts'
import type { Event } from '../../../protocol/machine/model/events.ts'
import type { HomeTranche } from '../../../protocol/machine/model/home-records.ts'
import type { HostTranche } from '../../../protocol/machine/model/host-records.ts'
import { encodeMessage, type Message } from '../../../protocol/machine/model/messages.ts'
import {
  coldTables,
  volatileTables,
  type CoreTables,
  type Self,
} from '../../../protocol/machine/model/tables.ts'
import type { TimeDoubt } from '../../../protocol/machine/model/time-doubt.ts'
import type { Turn } from '../../../protocol/machine/model/turn.ts'
import { step } from '../../../protocol/machine/step.ts'
import type { SignedJob } from '../../../protocol/rules/jobs/job.ts'
import {
  admitMember,
  directionOf,
  issueStatement,
  logPublic,
} from '../../../protocol/rules/ledger/ledger.ts'
import { encodeJoinResponse } from '../../../protocol/rules/ledger/membership.ts'
import {
  parseStatement,
  rootSigner,
  sealStatement,
  type StatementInput,
} from '../../../protocol/rules/ledger/statement.ts'
import { openHead } from '../../../protocol/rules/ledger/tables.ts'
import { readNow } from '../../sim/checks/read-now.ts'
import { found, genesisOf, identityOf, join, must, type Identity } from '../../sim/site/identity.ts'
import { entriesRead, placesTaken } from '../../sim/site/show-head.ts'

export const startMs = 1_750_000_000_000

type TestEvent = Event extends infer E ? (E extends Event ? Omit<E, 'at'> : never) : never
/** A statement input without its timestamp. */
type Said = StatementInput extends infer S
  ? S extends StatementInput
    ? Omit<S, 'at'>
    : never
  : never

export interface Site {
  readonly name: SiteName
  identity: Identity
  self: Self
  doubt?: TimeDoubt
  readonly tables: Tables
  /** All effects so far, except messages. */
  readonly effects: Effect[]
  /** Records that are on disk and not in memory, by table and key. */
  readonly cold: Map<string, unknown>
  /** Messages that have not been delivered yet. */
  readonly out: { readonly to: SiteName; readonly message: Message }[]
  /** Sees the writes of each step before they are applied. */
  writing?: (writes: Parameters<typeof applyWrites>[1]) => void
}

export interface World {
  nowMs: number
  readonly sites: Map<SiteName, Site>
}

export function view(site: Site): Draft<CoreTables> {
  return draft<CoreTables>(site.tables)
}

/** Applies and stores the writes of a step. */
export function commit(site: Site, writes: Parameters<typeof applyWrites>[1]): void {
  site.writing?.(writes)
  applyWrites(site.tables, writes, coldTables)
  for (const { table, key, value } of writes) {
    if (coldTables.has(table)) site.cold.set(`${table}/${key}`, value)
  }
}

export function dispatch(world: World, site: Site, testEvent: TestEvent): Effect[] {
  const event = { ...testEvent, at: world.nowMs, doubt: site.doubt } as Event
  const { writes, effects } = step(site.self, site.tables, event)
  commit(site, writes)
  for (const effect of effects) {
    if (effect.kind === 'send') site.out.push(effect)
    else if (effect.kind === 'sendHistory') {
      const message = readNow(historyFor(view(site), effect), ({ table, key }) =>
        site.cold.get(`${table}/${key}`),
      )
      site.out.push({ to: effect.to, message })
    } else if (effect.kind === 'readEntries') {
      const read = entriesRead((table, key) => site.cold.get(`${table}/${key}`), effect)
      if (read) dispatch(world, site, read)
    } else if (effect.kind === 'readPlaces') {
      const prefix = 'receiptPlaces/'
      const keys = [...site.cold.keys()]
        .filter((key) => key.startsWith(prefix))
        .map((key) => key.slice(prefix.length))
      const read = (table: string, key: string): unknown => site.cold.get(`${table}/${key}`)
      for (const taken of placesTaken(read, keys, site.name, effect.places)) {
        dispatch(world, site, taken)
      }
    } else site.effects.push(effect)
  }
  return [...effects]
}

/** Runs part of a step, for behavior that a message alone cannot trigger. */
export function within<T>(world: World, site: Site, work: (turn: Turn) => T): T {
  const draft = view(site)
  const turn: Turn = {
    self: site.self,
    now: world.nowMs,
    view: draft,
    effects: [],
    trailing: [],
    toPlace: new Set(),
    toDeliver: new Set(),
    toReport: new Set(),
    toAck: new Set(),
    cosigned: new Set(),
    accused: new Set(),
  }
  const done = work(turn)
  commit(site, draft.writes())
  return done
}

/** Returns `count` key changes, each correctly signed and in sequence. */
export function renewals(of: Site, count: number): string[] {
  const { federation: fed } = openHead(view(of))
  let { n, sid: prev } = directionOf(view(of), of.name, '*')
  return Array.from({ length: count }, () => {
    const made = (use: string) => toHex(keyPairFromSeed(sha256(`${of.name} ${use} ${n}`)).publicKey)
    const parsed = must(
      sealStatement(
        {
          kind: 'key',
          e: 1,
          fed,
          from: of.name,
          to: '*',
          n: ++n,
          prev,
          at: startMs,
          statement: made('statement'),
          witness: made('witness'),
          last: [],
        },
        rootSigner(of.name, of.identity.root),
      ),
    )
    prev = parsed.sid
    return parsed.note
  })
}

/** Delivers an arbitrary message from `from` to `to`. */
export function tell(world: World, from: Site, to: Site, message: Message): Effect[] {
  const encoded = encodeMessage(message, from.self.protocol)
  return dispatch(world, to, { kind: 'messageReceived', from: from.name, encoded })
}

/** Logs and sends a statement that the site's state machine would not issue. */
export function state(world: World, from: Site, to: Site, said: Said): Sid {
  const trial = view(from)
  const input = { ...said, at: world.nowMs } as StatementInput
  const issued = must(issueStatement(trial, from.identity.signer, input))
  commit(from, trial.writes())
  tell(world, from, to, { kind: 'statements', notes: [issued.note], have: 0, have_e: 1, heard: 1 })
  return issued.sid
}

/** Delivers messages until none is left, except those that `keep` selects. */
export function carry(
  world: World,
  keep: (message: Message, from: Site) => boolean = () => false,
): void {
  for (let turns = 0; turns < 10_000; turns++) {
    let moved = false
    for (const site of world.sites.values()) {
      const next = site.out.shift()
      if (!next) continue
      moved = true
      const to = world.sites.get(next.to)
      if (!to || keep(next.message, site)) continue
      if (to === site) dispatch(world, site, { kind: 'messageDelivered', message: next.message })
      else tell(world, site, to, next.message)
    }
    if (!moved) return
  }
  throw new Error('messages without end')
}

/** [DELIVER-8] After this, a site may issue public statements. */
export const untilHeardMs = 21_000

/** Advances the clock, and fires each site's deadlines as they fall due. */
export function pass(world: World, milliseconds: number, keep?: Parameters<typeof carry>[1]): void {
  const until = world.nowMs + milliseconds
  while (world.nowMs < until) {
    world.nowMs = Math.min(until, world.nowMs + 1_000)
    for (const site of world.sites.values()) dispatch(world, site, { kind: 'woken' })
    carry(world, keep)
  }
}

export function selfOf(
  identity: Identity,
  federation: Self['federation'],
  change: Partial<Self> = {},
): Self {
  return {
    site: identity.site,
    federation,
    version: '1.0.0',
    signer: identity.signer,
    witness: identity.witness,
    scheduler: 'memory',
    tariff: {
      task: microcredits(1_000n),
      coreHour: microcredits(3_600_000n),
      gibHour: microcredits(0n),
      speedPermille: 1_000,
      loadFactorMaxPermille: 1_000,
    },
    market: {
      windowMs: 1_000,
      bidValidSeconds: 30,
      leaseSeconds: 60,
      acceptSeconds: 86_400,
      interimSeconds: 900,
      exposurePermille: 500,
      autoPermille: 0,
      arbiter: '',
      awardWithinSeconds: 20,
      shortlistSites: 8,
      queueAheadPermille: 500,
      roundRetryMsMin: 2_000,
      roundRetryMsMax: 60_000,
    },
    credit: { defaultLimit: microcredits(100_000_000n), limits: new Map() },
    offers: { validSeconds: 600, heartbeatMs: 60_000 },
    attributes: [],
    keepResultsSeconds: 86_400,
    resultsMibMax: 1_024,
    jobsOpenMax: 100,
    draining: false,
    ...change,
  }
}

export function capacity(change: Partial<CapacityRecord> = {}): CapacityRecord {
  return {
    observedEpochMs: startMs,
    coresTotal: 8,
    coresFree: 8,
    memoryMibTotal: 8_192,
    memoryMibFree: 8_192,
    tasksQueued: 0,
    tasksRunning: 0,
    coresPerTaskMax: 8,
    memoryMibPerTaskMax: 8_192,
    walltimeSecondsMax: 86_400,
    spoolBytesFree: 2 ** 40,
    reachable: true,
    ...change,
  }
}

/** Creates a federation of `count` connected sites that all have each other's offers. */
export function federation(
  count: number,
  changes: readonly Partial<Self>[] = [],
): [World, ...Site[]] {
  const identities = Array.from({ length: count }, (_, at) => identityOf(at))
  const founder = identities[0]!
  const founded = found(founder, '00'.repeat(16), startMs)
  const world: World = { nowMs: startMs, sites: new Map() }
  const first = siteWith(founder, selfOf(founder, founded.federation, changes[0]), founded.writes)
  world.sites.set(first.name, first)
  for (const [at, identity] of identities.entries()) {
    if (at > 0) admit(world, first, identity, changes[at])
  }
  const sites = [...world.sites.values()]
  for (const site of sites) {
    dispatch(world, site, { kind: 'started', addresses: site.identity.addresses })
    dispatch(world, site, { kind: 'capacityObserved', capacity: capacity() })
  }
  // Two passes, because early members learn of later members from the other sites.
  for (const turn of [1, 2]) {
    for (const site of sites) {
      for (const other of sites) {
        const linked = turn === 2 && view(site).get('links', other.name)
        if (other === site || linked) continue
        dispatch(world, site, { kind: 'peerCameUp', site: other.name })
      }
    }
    carry(world)
  }
  for (const site of sites) {
    for (const other of sites) if (other !== site) learnTariffs(site, other)
  }
  return [world, ...sites]
}

/** Restarts the site's daemon, which then has no connections. */
export function restart(world: World, site: Site): void {
  for (const other of world.sites.values()) {
    if (other === site) continue
    dispatch(world, other, { kind: 'peerWentDown', site: site.name })
    const left = other.out.filter(({ to }) => to !== site.name)
    other.out.splice(0, other.out.length, ...left)
  }
  for (const name of volatileTables) site.tables.delete(name)
  site.out.length = 0
  dispatch(world, site, { kind: 'started', addresses: site.identity.addresses })
  dispatch(world, site, { kind: 'capacityObserved', capacity: capacity() })
}

export function meet(world: World, left: Site, right: Site): void {
  dispatch(world, left, { kind: 'peerCameUp', site: right.name })
  dispatch(world, right, { kind: 'peerCameUp', site: left.name })
  carry(world)
}

function learnTariffs(site: Site, of: Site): void {
  const trial = view(site)
  for (const [, note] of view(of).entries('tariffNotes')) must(logPublic(trial, site.name, note))
  commit(site, trial.writes())
}

function siteWith(identity: Identity, self: Self, writes: Parameters<typeof applyWrites>[1]): Site {
  const site: Site = {
    name: identity.site,
    identity,
    self,
    tables: new Map(),
    effects: [],
    cold: new Map(),
    out: [],
  }
  commit(site, writes)
  return site
}

export function admit(
  world: World,
  sponsor: Site,
  identity: Identity,
  change?: Partial<Self>,
): void {
  const { federation: fed } = sponsor.self
  const genesis = genesisOf(identity, fed, startMs)
  const trial = view(sponsor)
  const policy = must(
    issueStatement(trial, sponsor.identity.signer, {
      kind: 'policy',
      to: '*',
      about: 'admit',
      at: startMs,
      admit: identity.site,
      root: Buffer.from(identity.root.publicKey).toString('hex'),
      genesis: must(parseStatement(genesis)).sid,
    }),
  ).note
  must(admitMember(trial, sponsor.name, { policy, genesis }))
  const { site: name, addresses } = identity
  const member = { site: name, genesis, policy, addresses, renewals: [] }
  trial.put('members', identity.site, member)
  commit(sponsor, trial.writes())
  const members = [...view(sponsor).entries('members')].map(([, known]) => ({
    genesis: known.genesis,
    policy: known.policy,
    addresses: known.addresses,
    renewals: known.renewals,
  }))
  const note = view(sponsor).get('federationNote', 'own')!
  const encoded = encodeJoinResponse({ federation: note, members })
  const site = siteWith(identity, selfOf(identity, fed, change), join(identity, genesis, encoded))
  world.sites.set(site.name, site)
}

export function submitJob(world: World, home: Site, job: SignedJob): void {
  dispatch(world, home, { kind: 'jobSubmitted', request: 'r', job })
  carry(world)
}

export function hostTranches(site: Site): HostTranche[] {
  return [...view(site).entries('hostTranches')].map(([, tranche]) => tranche)
}

export function homeTranches(site: Site): HomeTranche[] {
  return [...view(site).entries('homeTranches')].map(([, tranche]) => tranche)
}

/** Like `runAll`, for every tranche of the host that has unfinished tasks. */
export function runOpen(world: World, host: Site): void {
  for (const tranche of hostTranches(host)) {
    if (tranche.open > 0) runAll(world, host, 1_000, undefined, tranche)
  }
}

/** Simulates a successful run of one tranche in the host's staging area and scheduler. */
export function runAll(
  world: World,
  host: Site,
  ranMs = 1_000,
  keep?: Parameters<typeof carry>[1],
  tranche = hostTranches(host)[0]!,
): void {
  const { id } = tranche
  dispatch(world, host, { kind: 'trancheStaged', tranche: id })
  dispatch(world, host, { kind: 'trancheSubmitted', tranche: id, localId: '1' })
  for (const task of rangesValues(tranche.tasks)) {
    const startedEpochMs = world.nowMs
    const status = {
      kind: 'ended',
      how: 'exited',
      exitCode: 0,
      startedEpochMs,
      endedEpochMs: world.nowMs + ranMs,
    } as const
    dispatch(world, host, { kind: 'tasksObserved', tasks: [{ tranche: id, task, status }] })
    dispatch(world, host, {
      kind: 'taskCollected',
      tranche: id,
      task,
      tree: sha256Hex(`${id} ${task}`),
      treeBytes: 1,
      missing: [],
    })
  }
  carry(world, keep)
}

/** Delivers every result that the home has requested. */
export function takeAll(world: World, home: Site, keep?: Parameters<typeof carry>[1]): void {
  for (const effect of home.effects.splice(0)) {
    if (effect.kind !== 'collectResult') continue
    const { job, task, tranche } = effect
    dispatch(world, home, { kind: 'resultTaken', job, task, tranche })
  }
  carry(world, keep)
}
