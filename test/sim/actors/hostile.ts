// Sends hostile messages: garbage, truncated and modified messages, replays, and messages of one
// site that are sent by another. Law 7: a message that is not authentic changes only counters.

import { get } from '../../../node/loop/tables.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import type { Write } from '../../../protocol/base/tables.ts'
import type { Event } from '../../../protocol/machine/model/events.ts'
import {
  decodeMessage,
  encodeMessage,
  type Message,
} from '../../../protocol/machine/model/messages.ts'
import { step } from '../../../protocol/machine/step.ts'
import { requireThat } from '../checks/oracle.ts'
import { seededRandom, type Random } from '../random.ts'
import { selfOf, type Machine } from '../site/machine.ts'
import type { Overheard, World } from '../world-state.ts'

/**
 * Tables that a sender other than the author may change, because they record its claims about
 * itself.
 */
const harmless = new Set([
  'counters',
  'troubles',
  'links',
  'timers',
  'delivery',
  'outbox',
  'receiptsOwed',
  'heardPeers',
  'headsOwed',
  'histories',
])

/**
 * A sender's claims about what it has received from us. If one happens to be valid, it is the
 * sender's own claim and harms only the sender, like the counters of `statements`.
 */
const ofItself: Readonly<Partial<Record<Message['kind'], string>>> = {
  close_wanted: 'heardPeers',
  pulse_heard: 'pulsesAnswered',
}

/** These are signed by their authors, and any site may forward them. */
const passedOn: ReadonlySet<Message['kind']> = new Set([
  'offers',
  'members',
  'heads',
  'evidence',
  'charter',
])

export function startHostility(world: World): void {
  const { garbageEveryMs } = world.profile.faults
  if (garbageEveryMs === 0) return
  const random = seededRandom(world.profile.seed, 'hostile')
  const next = (): void => {
    world.time.after(random.between(1, 2 * garbageEveryMs), () => {
      if (world.healed) return
      misbehave(world, random)
      next()
    })
  }
  next()
}

export function misbehave(world: World, random: Random): void {
  const victim = random.pick(world.machines)
  const from = random.pick(world.machines).identity.site
  const heard = world.overheard.length > 0 ? random.pick(world.overheard) : undefined
  if (!victim.process || from === victim.identity.site || !heard) return
  switch (random.int(4)) {
    case 0:
      return garbage(victim, from, noise(random))
    case 1:
      return garbage(victim, from, changed(random, heard.encoded))
    case 2:
      return borrowed(victim, from, heard)
    default:
      return again(world, heard)
  }
}

function noise(random: Random): string {
  const length = random.int(200)
  return Array.from({ length }, () => String.fromCharCode(random.int(256))).join('')
}

/** Truncates the text, or changes one character. */
function changed(random: Random, encoded: string): string {
  const at = random.int(encoded.length)
  if (random.bernoulli(300)) return encoded.slice(0, at)
  const other = random.pick(['0', '1', '9', 'a', '"', '{', '-'])
  return encoded.slice(0, at) + other + encoded.slice(at + 1)
}

/** A counter is accepted as the sender's own claim, but the statements of other sites are not. */
function notTaken(victim: Machine, from: SiteName, notes: readonly string[]): void {
  const message = { kind: 'statements', notes, have: 0, have_e: 1, heard: 0 } as const
  const entries = stepped(victim, from, encodeMessage(message)).filter(
    ({ table, value }) => table === 'ledgerEntries' && notes.includes(value as string),
  )
  requireThat(
    entries.length === 0,
    'law 7',
    () =>
      `statements of others, said by ${from}, were logged at ${victim.identity.site}: ` +
      entries.map(({ value }) => String(value)).join(''),
  )
}

function stepped(victim: Machine, from: SiteName, encoded: string): readonly Write[] {
  const at = victim.world.time.now() + victim.skewMs
  const event: Event = { kind: 'messageReceived', from, encoded, at }
  return step(selfOf(victim, victim.federation!), victim.process!.loop.tables, event).writes
}

function garbage(victim: Machine, from: SiteName, encoded: string): void {
  const tables = stepped(victim, from, encoded).map(({ table }) => table)
  const decoded = decodeMessage(encoded)
  if (decoded.ok && isSelfHarm(decoded.value.message)) return
  if (!decoded.ok) {
    requireThat(
      tables.every((table) => table === 'counters'),
      'law 7',
      () =>
        `garbage changed ${tables.join(', ')} at ${victim.identity.site}: ${encoded.slice(0, 200)}`,
    )
  }
  victim.process!.loop.push({ kind: 'messageReceived', from, encoded })
}

/** A third site sends a message that one site addressed to another site or to this one. */
function borrowed(victim: Machine, from: SiteName, heard: Overheard): void {
  const decoded = decodeMessage(heard.encoded)
  if (!decoded.ok || heard.from === from) return
  const { message } = decoded.value
  const { kind } = message
  if (passedOn.has(kind)) return
  if (kind === 'statements') return notTaken(victim, from, message.notes)
  const tables = stepped(victim, from, heard.encoded)
    .filter((write) => !isOwnPosition(victim, from, write))
    .map(({ table }) => table)
  if (tables.some((table) => ofItself[kind] === table)) return
  requireThat(
    tables.every((table) => harmless.has(table)),
    'law 7',
    () =>
      `a ${kind} of ${heard.from} (${heard.encoded.slice(0, 200)}), said by ${from}, ` +
      `changed ${tables.join(', ')} at ${victim.identity.site}`,
  )
  victim.process!.loop.push({ kind: 'messageReceived', from, encoded: heard.encoded })
}

/** [GOVERN-8] A sender that agrees ends its own dissent, and a new member's wait for it. */
function isOwnPosition(victim: Machine, from: SiteName, { table, key, value }: Write): boolean {
  if (value !== undefined) return false
  if (table === 'dissenters') return key === from
  return table === 'joining' && get(victim.process!.loop.tables, table, 'own')?.sponsor === from
}

/**
 * A site that claims to have statements that it lacks never receives them, and harms only itself.
 */
function isSelfHarm({ kind }: Message): boolean {
  return kind === 'statements'
}

/** Replays every recorded message to its original recipient. */
export function replayEverything(world: World): void {
  for (const heard of world.overheard.slice()) again(world, heard)
}

function again(world: World, { from, to, encoded, atMs }: Overheard): void {
  const victim = world.machines.find(({ identity }) => identity.site === to)
  // No connection can deliver counters that were meant for an earlier process of the site.
  const isOld = (victim?.process?.startedMs ?? 0) > atMs && world.profile.faults.restoreEveryMs > 0
  if (!isOld) victim?.process?.loop.push({ kind: 'messageReceived', from, encoded })
}
