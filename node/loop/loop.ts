// The daemon's main loop: takes events, runs steps of the state machine, commits their writes in
// one synced batch, and then performs their effects. The simulator runs the same loop with other
// ports.
//
// Invariants: no effect is performed before the writes of its step and of all earlier steps are
// durable. Events that arrive during a commit share the next one (group commit), and while tasks
// finish at a high rate, routine events wait briefly for others. After a failed commit no effect is
// performed, because memory is ahead of the disk.

import { releaseArchive } from '../../protocol/base/archive.ts'
import { applyWrites, type Tables, type Write } from '../../protocol/base/tables.ts'
import { dayMs } from '../../protocol/base/units.ts'
import type { Effect } from '../../protocol/machine/model/effects.ts'
import type { Event } from '../../protocol/machine/model/events.ts'
import { coldTables, volatileTables, type Self } from '../../protocol/machine/model/tables.ts'
import type { TimeDoubt } from '../../protocol/machine/model/time-doubt.ts'
import { step, wakeAt, type Stepped } from '../../protocol/machine/step.ts'

/** The loop's interface to the clock, the database and I/O. */
export interface LoopPorts {
  /** Returns the time in epoch milliseconds. */
  now(): number
  doubt?(): TimeDoubt | undefined
  /** Calls `fn` once after a delay. Returns a function that cancels the call. */
  after(milliseconds: number, fn: () => void): () => void
  /**
   * Writes one atomic, synced batch, then calls `done`, with an error if the batch may not be
   * durable.
   */
  commit(writes: readonly Write[], done: (failure?: Error) => void): void
  /**
   * Called before each step's writes are applied to the tables, so that an index can be updated.
   */
  writing?(writes: readonly Write[]): void
  /** Starts an effect, whose result arrives as an event. Never throws. */
  perform(effect: Effect): void
  /** Reports a failed commit or step. The daemon must stop and recover from disk. */
  failed(failure: Error): void
  /**
   * Reports a step that threw because of a bug. The step changed nothing, and a peer's message is
   * dropped.
   */
  broken(kind: string, failure: Error): void
}

/** An external event. The loop adds the timestamp. */
export type LoopEvent = Event extends infer E ? (E extends Event ? Omit<E, 'at'> : never) : never

export interface Loop {
  push(loopEvent: LoopEvent): void
  /** Sets a new configuration, which takes effect from the next step. */
  configure(next: Self): void
  /** Read-only outside the loop. */
  readonly tables: Tables
  /** Returns the state machine's time. No later step has an earlier one. */
  now(): number
  /** True when nothing is queued or being written. */
  idle(): boolean
  stop(): void
}

/** Events that carry data from other sites. */
const fromPeers: ReadonlySet<LoopEvent['kind']> = new Set([
  'messageReceived',
  'offerReceived',
  'callReceived',
  'joinRequested',
])

/**
 * Events that hundreds of tasks cause simultaneously. Consecutive ones form one step, so that one
 * report or response covers them.
 */
const batchedKinds: ReadonlySet<LoopEvent['kind']> = new Set([
  'tasksObserved',
  'taskCollected',
  'taskCollectFailed',
  'resultTaken',
  'resultFailed',
  'messageDelivered',
])

/** Events that may wait for the next commit while the loop is busy. No user waits for them. */
const routineKinds: ReadonlySet<LoopEvent['kind']> = new Set([...batchedKinds, 'messageReceived'])

/**
 * The loop is busy once `busyTasks` tasks have finished at a rate above one per `commitDelayMs`.
 * Routine events then cause at most one commit per `commitDelayMs`, because a commit and the
 * messages that follow it cost more CPU time than a task.
 */
const commitDelayMs = 25
const busyTasks = 32
/** The loop stays busy for at most this long after the last task. */
const busyMsMax = 250

const batchEventsMax = 1_000
const wakeMsMax = 60_000

type EventGroup = [LoopEvent, ...LoopEvent[]]

function groupEvents(events: readonly LoopEvent[]): EventGroup[] {
  const all: EventGroup[] = []
  for (const loopEvent of events) {
    const last = all.at(-1)
    const isOpen = last !== undefined && batchedKinds.has(last[0].kind)
    if (isOpen && batchedKinds.has(loopEvent.kind)) last.push(loopEvent)
    // A peer's message is not ordered with local events, so it need not end their group.
    else if (isOpen && loopEvent.kind === 'messageReceived') all.splice(-1, 0, [loopEvent])
    else all.push([loopEvent])
  }
  return all
}

/** After the clock is set back, the loop's time runs slower by this fraction until they agree. */
const slewDivisor = 10

/** Returns a clock that keeps advancing if `read` is set back, so that deadlines still expire. */
function steadyTime(read: () => number): () => number {
  let last = 0
  let setBack = { byMs: 0, toEpochMs: 0 }
  return () => {
    const now = read()
    const slewedMs = Math.floor(Math.max(0, now - setBack.toEpochMs) / slewDivisor)
    const time = now + Math.max(0, setBack.byMs - slewedMs)
    if (time < last) setBack = { byMs: last - now, toEpochMs: now }
    return (last = Math.max(last, time))
  }
}

export function createLoop(first: Self, tables: Tables, ports: LoopPorts): Loop {
  let self = first
  let queue: LoopEvent[] = []
  let writing = false
  let performing = false
  let stopped = false
  const at = steadyTime(() => ports.now())
  let steppedEpochMs = Infinity
  let cancelWake: (() => void) | undefined
  let cancelDelay: (() => void) | undefined
  /** When the last batch was taken from the queue. */
  let batchMs = 0
  /** A leaky bucket: each finished task adds `commitDelayMs`. */
  let busyUntilMs = -Infinity

  /** Runs a step. Returns undefined if it throws while handling a peer's message. */
  const runStep = ([first, ...more]: EventGroup): Stepped | undefined => {
    const [now, doubt] = [at(), ports.doubt?.()]
    const event = (one: LoopEvent): Event => ({ ...one, at: now, ...(doubt && { doubt }) }) as Event
    const events: [Event, ...Event[]] = [event(first), ...more.map(event)]
    const byMs = now - steppedEpochMs
    if (byMs > dayMs && !doubt) events.unshift(event({ kind: 'clockAdvanced', byMs }))
    try {
      const stepped = step(self, tables, ...events)
      if (!doubt || byMs <= dayMs) steppedEpochMs = now
      return stepped
    } catch (error) {
      const failure = error instanceof Error ? error : new Error(String(error))
      ports.broken(first.kind, failure)
      if (!fromPeers.has(first.kind)) throw failure
      return undefined
    }
  }

  const noteFinishedTask = (): void => {
    const now = at()
    const empty = now - busyTasks * commitDelayMs
    busyUntilMs = Math.min(now + busyMsMax, Math.max(busyUntilMs, empty) + commitDelayMs)
  }

  const pump = (): void => {
    if (writing || performing || stopped || queue.length === 0) return
    const now = at()
    const delayMs = now < busyUntilMs ? batchMs + commitDelayMs - now : 0
    const mayWait = delayMs > 0 && queue.length < batchEventsMax
    if (mayWait && queue.every(({ kind }) => routineKinds.has(kind))) {
      cancelDelay ??= ports.after(delayMs, runBatch)
    } else runBatch()
  }

  const runBatch = (): void => {
    cancelDelay?.()
    cancelDelay = undefined
    batchMs = at()
    const events = queue.splice(0, batchEventsMax)
    const writes = new Map<string, Write>()
    const effects: Effect[] = []
    try {
      for (const group of groupEvents(events)) {
        const done = runStep(group)
        if (!done) continue
        ports.writing?.(done.writes)
        applyWrites(tables, done.writes, coldTables)
        for (const write of done.writes) {
          if (!volatileTables.has(write.table)) writes.set(`${write.table}\n${write.key}`, write)
        }
        effects.push(...done.effects)
      }
    } catch (error) {
      // Nothing from this batch has been sent or written to disk.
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
        return ports.failed(failure)
      }
      releaseArchive(tables)
      performAll(effects)
    })
  }

  const performAll = (effects: readonly Effect[]): void => {
    // An event that an effect pushes synchronously is queued until the other effects have been
    // performed.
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
    cancelWake?.()
    cancelWake = undefined
    const next = stopped ? undefined : wakeAt(tables, ports.doubt?.())
    if (next === undefined) return
    const delay = Math.min(wakeMsMax, Math.max(0, next - at()))
    cancelWake = ports.after(delay, () => {
      cancelWake = undefined
      push({ kind: 'woken' })
    })
  }

  const push = (loopEvent: LoopEvent): void => {
    if (stopped) return
    queue.push(loopEvent)
    if (loopEvent.kind === 'taskCollected' || loopEvent.kind === 'resultTaken') noteFinishedTask()
    pump()
  }

  return {
    push,
    configure(next) {
      self = next
      push({ kind: 'configured' })
    },
    tables,
    now: at,
    idle: () => queue.length === 0 && !writing,
    stop() {
      stopped = true
      queue = []
      cancelWake?.()
      cancelDelay?.()
    },
  }
}
