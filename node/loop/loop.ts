// The node's main loop: takes events, runs steps of the core, writes their records in one synced
// batch, and then carries out their effects. The simulator runs the same loop with other ports.
//
// Invariants: no effect is performed before the writes of its step (and of all steps before it) are
// durable; steps that arrive while a batch is being written share the next one (group commit);
// after a failed commit nothing is performed any more, because memory is ahead of the disk.

import { applyWrites, type Tables, type Write } from '../../protocol/base/tables.ts'
import type { Effect } from '../../protocol/machine/model/effects.ts'
import type { Event } from '../../protocol/machine/model/events.ts'
import { coldTables, volatileTables, type Self } from '../../protocol/machine/model/tables.ts'
import { step, wakeAt, type Stepped } from '../../protocol/machine/step.ts'

/** Everything that the loop needs from outside. */
export interface LoopPorts {
  /** Epoch milliseconds. */
  now(): number
  /** Calls `fn` once after this time. Returns a function that cancels it. */
  after(milliseconds: number, fn: () => void): () => void
  /**
   * Writes one atomic, synced batch, then calls `done`; with an error if it may not be durable.
   */
  commit(writes: readonly Write[], done: (failure?: Error) => void): void
  /** Called for each step before its writes are applied to the tables, for an index over them. */
  writing?(writes: readonly Write[]): void
  /** Starts an effect; its result comes back as an event. Never throws. */
  perform(effect: Effect): void
  /** A commit or a step failed: the node must stop, and recover from the disk. */
  failed(failure: Error): void
  /**
   * A step broke because of our own bug. It has changed nothing, and a peer's message is dropped.
   */
  broken(kind: string, failure: Error): void
}

/** An event from outside. The loop adds the time. */
export type LoopEvent = Event extends infer E ? (E extends Event ? Omit<E, 'at'> : never) : never

export interface Loop {
  push(loopEvent: LoopEvent): void
  /** Sets a changed config, which counts from the next step on. */
  configure(next: Self): void
  /** For readers; never written from outside. */
  readonly tables: Tables
  /** True when nothing is queued or being written. */
  idle(): boolean
  stop(): void
}

/** Events with content of other sites. */
const fromPeers: ReadonlySet<LoopEvent['kind']> = new Set([
  'messageReceived',
  'offerHeard',
  'callHeard',
  'joinRequested',
])

/**
 * Events that hundreds of tasks cause at the same time. Those in a row are one step, so that one
 * report or answer covers them.
 */
const inSwarms: ReadonlySet<LoopEvent['kind']> = new Set([
  'tasksObserved',
  'taskCollected',
  'taskCollectFailed',
  'resultTaken',
  'resultFailed',
  'messageDelivered',
])

const batchEventsMax = 1_000
const wakeMsMax = 60_000

type Together = [LoopEvent, ...LoopEvent[]]

function togetherIn(events: readonly LoopEvent[]): Together[] {
  const all: Together[] = []
  for (const loopEvent of events) {
    const last = all.at(-1)
    if (last && inSwarms.has(last[0].kind) && inSwarms.has(loopEvent.kind)) last.push(loopEvent)
    else all.push([loopEvent])
  }
  return all
}

export function createLoop(first: Self, tables: Tables, ports: LoopPorts): Loop {
  let self = first
  let queue: LoopEvent[] = []
  let writing = false
  let performing = false
  let stopped = false
  let last = 0
  let setBackMs = 0
  let callOff: (() => void) | undefined

  /** Grows with the clock, also after it was set back, so that deadlines still come. */
  const at = (): number => {
    const now = ports.now()
    if (now + setBackMs < last) setBackMs = last - now
    return (last = now + setBackMs)
  }

  /** Runs a step. One that breaks because of a peer's message returns undefined. */
  const stepped = ([first, ...more]: Together): Stepped | undefined => {
    const now = at()
    const event = (loopEvent: LoopEvent): Event => ({ ...loopEvent, at: now }) as Event
    try {
      return step(self, tables, event(first), ...more.map(event))
    } catch (error) {
      const failure = error instanceof Error ? error : new Error(String(error))
      ports.broken(first.kind, failure)
      if (!fromPeers.has(first.kind)) throw failure
      return undefined
    }
  }

  const pump = (): void => {
    if (writing || performing || stopped || queue.length === 0) return
    const events = queue.splice(0, batchEventsMax)
    const writes = new Map<string, Write>()
    const effects: Effect[] = []
    try {
      for (const together of togetherIn(events)) {
        const done = stepped(together)
        if (!done) continue
        ports.writing?.(done.writes)
        applyWrites(tables, done.writes, coldTables)
        for (const write of done.writes) {
          if (!volatileTables.has(write.table)) writes.set(`${write.table}\n${write.key}`, write)
        }
        effects.push(...done.effects)
      }
    } catch (error) {
      // No message of this batch has left, and nothing of it is on the disk.
      stopped = true
      return ports.failed(error as Error)
    }
    if (writes.size === 0) return performAll(effects)
    writing = true
    ports.commit([...writes.values()], (failure) => {
      writing = false
      if (stopped) return
      if (failure) {
        stopped = true
        ports.failed(failure)
      } else performAll(effects)
    })
  }

  const performAll = (effects: readonly Effect[]): void => {
    // An event that an effect pushes at once waits until the other effects are done.
    performing = true
    for (const effect of effects) {
      if (stopped) break
      if (effect.kind === 'send' && effect.to === self.site) {
        queue.push({ kind: 'messageDelivered', message: effect.message })
      } else ports.perform(effect)
    }
    performing = false
    if (queue.length > 0) pump()
    else wait()
  }

  const wait = (): void => {
    callOff?.()
    callOff = undefined
    const next = stopped ? undefined : wakeAt(tables)
    if (next === undefined) return
    const delay = Math.min(wakeMsMax, Math.max(0, next - at()))
    callOff = ports.after(delay, () => {
      callOff = undefined
      push({ kind: 'woken' })
    })
  }

  const push = (loopEvent: LoopEvent): void => {
    if (stopped) return
    queue.push(loopEvent)
    pump()
  }

  return {
    push,
    configure(next) {
      self = next
      push({ kind: 'configured' })
    },
    tables,
    idle: () => queue.length === 0 && !writing,
    stop() {
      stopped = true
      queue = []
      callOff?.()
    },
  }
}
