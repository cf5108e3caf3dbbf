// Fuzzes every handler of the state machine by applying mutated messages and events to many site
// snapshots. A step never throws, and unparsable input changes only a counter. Every write can be
// stored and every sent message can be parsed by the peer, both in proportion to the input. The
// records satisfy the simulator's oracle, also as time advances.

import { encode } from '../../protocol/base/encoding.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { pack, unpack } from '../../protocol/base/record.ts'
import { applyWrites, draft, type Tables } from '../../protocol/base/tables.ts'
import { judgeGossip } from '../../protocol/machine/federation/gossip.ts'
import type { Event } from '../../protocol/machine/model/events.ts'
import { decodeMessage, encodeMessage } from '../../protocol/machine/model/messages.ts'
import { coldTables, volatileTables, type CoreTables } from '../../protocol/machine/model/tables.ts'
import { step, type Stepped } from '../../protocol/machine/step.ts'
import { checkRecords } from '../sim/checks/oracle.ts'
import { seededRandom, spread, type Random } from '../sim/random.ts'
import type { Corpus, Moment } from './corpus.ts'
import { mutateDocument } from './mutate-value.ts'
import type { Pool } from './pool.ts'
import { requireThat } from './require-that.ts'
import type { Target } from './target.ts'

const sites = ['a', 'b', 'c', 'd', 'z'].map((letter) => `site-${letter}.example` as SiteName)

/**
 * The limit on the records and effects of one step: a fixed part, and a part per hundred characters
 * of input.
 */
const perStepMax = 400
const perHundredMax = 3

export function stepTargets(corpus: Corpus): Target[] {
  return [messages(corpus), gossip(corpus), events(corpus)]
}

const messages = (corpus: Corpus): Target => ({
  name: 'messages to a site',
  cost: 25,
  seeds: () => corpus.messages.slice(0, 60).map((encoded, at) => `${at} 1 ${encoded}`),
  draw(random, _seeds, pool) {
    if (random.bernoulli(700)) {
      const at = random.int(corpus.occasions.length)
      const { from, encoded } = corpus.occasions[at]!
      return `${at} ${sites.indexOf(from)} ${drawMessage(encoded, random, corpus, pool)}`
    }
    const encoded = random.pick(corpus.messages)
    const author = sites.indexOf(corpus.authors.get(encoded) ?? sites[0]!)
    const from = random.bernoulli(800) ? author : random.int(sites.length)
    const drawn = drawMessage(encoded, random, corpus, pool)
    return `${random.int(corpus.moments.length)} ${from} ${drawn}`
  },
  check(input) {
    const [, at, by, encoded = ''] = /^(\d{1,6}) (\d) ([^]*)$/.exec(input) ?? []
    if (at === undefined) return
    const moment = corpus.moments[Number(at) % corpus.moments.length]!
    const from = sites[Number(by) % sites.length]!
    if (from === moment.site) return
    const stepped = checkStep(moment, { kind: 'messageReceived', from, encoded, at: moment.nowMs })
    if (decodeMessage(encoded).ok) return
    const tables = stepped.writes.map(({ table }) => table)
    requireThat(
      tables.every((table) => table === 'counters') && stepped.effects.length === 0,
      `what cannot be read changed ${tables.join(', ')}`,
    )
  },
})

function drawMessage(encoded: string, random: Random, corpus: Corpus, pool: Pool): string {
  // Sometimes replay it unchanged at another time, to another site or from another sender.
  // Otherwise mutate it.
  if (random.bernoulli(100)) return encoded
  return random.bernoulli(700)
    ? mutateDocument(encoded, random, pool)
    : corpus.mutated(encoded, random, pool)
}

const gossip = (corpus: Corpus): Target => ({
  name: 'gossip to a site',
  cost: 15,
  seeds: () => corpus.notes.filter((note) => /^gridnode\/v1\/(offer|announce)\n/.test(note)),
  check(input) {
    const moment = corpus.moments[Math.abs(spread(input.slice(0, 300))) % corpus.moments.length]!
    const view = draft<CoreTables>(moment.tables)
    for (const topic of ['offers', 'announcements'] as const) {
      const from = /"(?:site|home)":"([a-z0-9.-]+)"/.exec(input)?.[1] ?? sites[1]!
      const heard = { topic, from: from as SiteName, note: input, nowEpochMs: moment.nowMs }
      const judged = judgeGossip(view, moment.self, heard)
      if (judged.verdict !== 'accept') continue
      checkStep(moment, { ...judged.event, at: moment.nowMs } as Event)
    }
    requireThat(view.writes().length === 0, 'validation writes nothing')
  },
})

/**
 * Fuzzes the daemon's local events. They are valid, but late, duplicated, out of order, or for
 * other tranches.
 */
const events = (corpus: Corpus): Target => {
  // A record cannot hold `undefined`, which is the issuer of an administrator's request.
  const packed = corpus.events.map(({ at: _, ...event }) =>
    pack(Object.fromEntries(Object.entries(event).filter(([, value]) => value !== undefined))),
  )
  return {
    name: 'events at a site',
    cost: 25,
    seeds: () => packed.slice(0, 60).map((event, at) => `${at} 0 ${event}`),
    draw: (random) =>
      `${random.int(corpus.moments.length)} ${random.int(1_000_000)} ${random.pick(packed)}`,
    check(input) {
      const [, at, seed, text = ''] = /^(\d{1,6}) (\d{1,7}) ([^]*)$/.exec(input) ?? []
      if (at === undefined || !packed.includes(text)) return
      const moment = corpus.moments[Number(at) % corpus.moments.length]!
      const random = seededRandom(Number(seed), 'events')
      const event = Number(seed) === 0 ? unpack(text) : exchanged(unpack(text), random, moment)
      checkStep(moment, { ...(event as Event), at: moment.nowMs + random.pick([0, 0, 1, 1e9]) })
    },
  }
}

/**
 * Replaces ids with ids from the snapshot, and times and sizes with other values of their type. The
 * rest stays valid.
 */
function exchanged(value: unknown, random: Random, moment: Moment): unknown {
  if (Array.isArray(value)) return value.map((one) => exchanged(one, random, moment))
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value
  return Object.fromEntries(
    Object.entries(value).map(([key, member]) => {
      if (!random.bernoulli(500)) return [key, member]
      const known = idsOf(key, moment)
      if (known.length > 0 && typeof member === typeof known[0]) return [key, random.pick(known)]
      if (
        /(Ms|Bytes|Total|Free|Queued|Running|Max|size)$/.test(key) &&
        typeof member === 'number'
      ) {
        return [key, random.pick([0, 1, member + 1, 1_750_000_000_000, Number.MAX_SAFE_INTEGER])]
      }
      if (key === 'exitCode') return [key, random.pick([-1, 0, 1, 137, 255])]
      if (key === 'detail') return [key, 'x'.repeat(random.pick([0, 300, 5_000]))]
      return [key, exchanged(member, random, moment)]
    }),
  )
}

function idsOf(key: string, { tables }: Moment): readonly unknown[] {
  const keys = (table: string): string[] => [...(tables.get(table)?.keys() ?? [])]
  switch (key) {
    case 'tranche':
      return [...keys('hostTranches'), ...keys('homeTranches')]
    case 'job':
      return keys('jobs')
    case 'task':
      return [0, 1, 2, 3, 4, 7, 8]
    case 'hold':
      return keys('ledgerHolds')
    case 'site':
      return keys('ledgerMembers')
    default:
      return []
  }
}

/** Runs one step on a snapshot, and checks the state after a minute and after two days. */
export function checkStep(moment: Moment, event: Event): Stepped {
  const stepped = step(moment.self, moment.tables, event)
  checkSize(stepped, 'encoded' in event ? event.encoded.length : 20_000)
  if (stepped.writes.every(({ table }) => table === 'counters')) return stepped
  const tables: Tables = new Map([...moment.tables].map(([name, all]) => [name, new Map(all)]))
  take(moment, tables, stepped)
  for (const later of [90_000, 2 * 86_400_000]) {
    take(moment, tables, step(moment.self, tables, { kind: 'woken', at: event.at + later }))
  }
  return stepped
}

function checkSize({ writes, effects }: Stepped, characters: number): void {
  const most = perStepMax + (perHundredMax * characters) / 100
  requireThat(
    writes.length <= most,
    `${writes.length} records written for ${characters} characters`,
  )
  requireThat(effects.length <= most, `${effects.length} effects for ${characters} characters`)
}

/** Applies a step as the daemon does: it stores the writes, sends the messages, and continues. */
function take({ site, self }: Moment, tables: Tables, stepped: Stepped): void {
  for (const { table, value } of stepped.writes) {
    if (!volatileTables.has(table) && value !== undefined) pack(value)
  }
  applyWrites(tables, stepped.writes, coldTables)
  for (const effect of stepped.effects) {
    if (effect.kind === 'send') {
      const encoded = encodeMessage(effect.message)
      const read = decodeMessage(encoded)
      const why = read.ok ? '' : read.refusal.detail
      requireThat(read.ok, `${self.site} says what cannot be read: ${why}`)
      requireThat(encoded.length <= limits.messageBytes, 'a message is within its size limit')
    } else if (effect.kind === 'answer') JSON.stringify(effect.answer, bigints)
  }
  encode([...(tables.get('counters')?.keys() ?? [])])
  checkRecords({ identity: { site } }, draft<CoreTables>(tables))
}

function bigints(_: string, value: unknown): unknown {
  return typeof value === 'bigint' ? String(value) : value
}
