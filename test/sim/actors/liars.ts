// Simulates a dishonest site with a consistent strategy. It runs the production core, and its
// messages and effects are altered on the way out, using a separate random stream. The honest sites
// must maintain every invariant among themselves. Their holds with the dishonest site may stay
// open, but no job of an honest home may wait for it forever.

import type { SiteName } from '../../../protocol/base/ids.ts'
import type { Effect } from '../../../protocol/machine/model/effects.ts'
import { encodeMessage, type Message } from '../../../protocol/machine/model/messages.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import {
  parseStatement,
  sealStatement,
  type Statement,
} from '../../../protocol/rules/ledger/statement.ts'
import { lieNames } from '../profile.ts'
import { seededRandom, type Random } from '../random.ts'
import type { Machine } from '../site/machine.ts'
import type { World } from '../world-state.ts'

type Send = Extract<Effect, { readonly kind: 'send' }>
type Statements = Extract<Message, { readonly kind: 'statements' }>

/** Maps an effect of the core to itself, another effect, several effects or none. */
export type Lie = (effect: Effect) => readonly Effect[]

interface Liar {
  readonly machine: Machine
  readonly random: Random
}

const strategies: { readonly [name in (typeof lieNames)[number]]: (liar: Liar) => Lie } = {
  /** Sends two statements with the same number, to the same or to different recipients. */
  equivocates: ({ machine, random }) =>
    statementsBy((note) => {
      if (!random.bernoulli(150)) return [note]
      const second = signedAgain(machine, note, ({ at }) => ({ at: at + 1 }))
      return random.pick([[second], [note, second], [second, note]])
    }),
  /** Repeatedly replays its own old messages. */
  replays: ({ random }) => {
    const old: Send[] = []
    return (effect) => {
      if (effect.kind !== 'send') return [effect]
      old.push(effect)
      if (old.length > 200) old.shift()
      return random.bernoulli(300) ? [effect, random.pick(old)] : [effect]
    }
  },
  /** From some time on, sends one victim only acknowledgments. */
  withholds: ({ machine, random }) => {
    const victim = random.pick(othersOf(machine))
    let left = random.int(40)
    return statementsBy((note, to) => (to === victim && left-- <= 0 ? [] : [note]))
  },
  /** Claims the full amount of every hold. */
  overcharges: ({ machine }) =>
    statementsBy((note) => [
      signedAgain(machine, note, (said) =>
        said.kind === 'usage' ? { core_s: 10 ** 9, amount: heldFor(machine, said.hold) } : {},
      ),
    ]),
  /** Accepts tasks and never runs them. */
  idles: () => (effect) => (effect.kind === 'submitTranche' ? [] : [effect]),
  /** Fetches its results and never accepts a claim. */
  'never-pays': () => {
    const silent = new Set<string>()
    return statementsBy((note, to) => {
      if (note.startsWith('gridnode/v1/accept\n')) silent.add(to)
      return silent.has(to) ? [] : [note]
    })
  },
  /** Loses the results of the tasks that it ran. */
  'loses-results':
    ({ machine, random }) =>
    (effect) => {
      if (random.bernoulli(100)) machine.spool.results.clear()
      return [effect]
    },
  /** Sends every message twenty times, and requests that cannot be satisfied. */
  floods:
    ({ machine, random }) =>
    (effect) => {
      if (effect.kind !== 'send' || !random.bernoulli(200)) return [effect]
      const { to } = effect
      const tranche = 'f'.repeat(16) as CoreTables['hostTranches']['id']
      const nonsense: Message = { kind: 'documents_wanted', tranche }
      const known = machine.process?.loop.tables.get('heads')?.size ?? 0
      return Array.from({ length: 20 + known }, (_, at): Effect =>
        at % 2 === 0 ? effect : { kind: 'send', to, message: nonsense },
      )
    },
}

/** Makes the last site dishonest from now on, if the profile specifies that. */
export function startLying({ machines, profile, log }: World): void {
  const machine = machines.at(-1)
  const name = lieNames.find((one) => one === profile.liar)
  if (!machine || !name) return
  const strategy = strategies[name]
  log(`${machine.identity.site} ${profile.liar}`)
  machine.lie = strategy({ machine, random: seededRandom(profile.seed, 'liar') })
}

/** Returns the sites that the invariants protect. */
export function honest(machines: readonly Machine[]): readonly Machine[] {
  return machines.filter(({ lie }) => lie === undefined)
}

/** Returns the sites whose invariants are checked at the end. */
export function remaining(machines: readonly Machine[]): readonly Machine[] {
  return honest(machines).filter(({ isGone }) => !isGone)
}

function othersOf(machine: Machine): readonly SiteName[] {
  return machine.world.sites().filter((site) => site !== machine.identity.site)
}

/** Changes the statements in each message, and leaves the rest unchanged. */
function statementsBy(change: (note: string, to: SiteName) => readonly string[]): Lie {
  return (effect) => {
    if (effect.kind !== 'send' || effect.message.kind !== 'statements') return [effect]
    const { message, to } = effect
    const notes = message.notes.flatMap((note) => change(note, to)).slice(0, 64)
    const said: Statements = { ...message, notes }
    return encodeMessage(said).length > 0 ? [{ ...effect, message: said }] : []
  }
}

/** Returns the same statement with different content, signed with the same key. */
export function signedAgain(
  machine: Machine,
  note: string,
  change: (said: Exclude<Statement, { kind: 'federation' }>) => {
    readonly [field: string]: unknown
  },
): string {
  const parsed = parseStatement(note)
  if (!parsed.ok || parsed.value.statement.kind === 'federation') return note
  const { statement } = parsed.value
  if (statement.from !== machine.identity.site) return note
  const changed = { ...statement, ...change(statement) } as Statement
  const sealed = sealStatement(changed, machine.identity.signer.statement)
  return sealed.ok ? sealed.value.note : note
}

function heldFor(machine: Machine, sid: string): bigint {
  const hold = machine.process?.loop.tables.get('ledgerHolds')?.get(sid)
  return (hold as CoreTables['ledgerHolds'] | undefined)?.amount ?? 0n
}
