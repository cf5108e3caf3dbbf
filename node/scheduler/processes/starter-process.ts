// Implements the starter, a helper process that spawns processes for the daemon and reports their
// exit. Spawning copies the parent's memory map, which blocks a large process for milliseconds but
// this small process for only a fraction of that.
//
// A supervisor receives its next task from the starter immediately, because the daemon offers tasks
// in advance. The starter enforces task limits, and kills a task's remaining processes before it
// reports the exit.
//
// Invariants: processes that are meant to keep running outlive the starter. Supervisors and
// commands exit before it, commands at their timeout at the latest. Without the daemon, the starter
// assigns no new work, and exits when no command or supervisor is running.

import { spawn, type ChildProcess } from 'node:child_process'
import { clock, type Timer } from '../../system/clock.ts'
import { SchedulerFailure } from '../driver.ts'
import { exitCode, run } from './exec.ts'
import { enforceWalltime, halt, resume } from './halt.ts'
import type { StarterEvent, StarterRequest } from './starter.ts'
import { openSweeper } from './task-processes.ts'
import { recordKilled } from './task-records.ts'

type Request<Kind extends StarterRequest['kind']> = Extract<StarterRequest, { kind: Kind }>
type Work = Request<'start' | 'offer'>

interface Supervisor {
  begin(work: Work): void
  /** Terminates an idle supervisor. */
  end(): void
}

const running = new Map<number, AbortController>()
let busy = 0
const sweeper = openSweeper()
let unsent: StarterEvent[] = []
let sending: { readonly timer: Timer; readonly delayMs: number } | undefined
/** While a pool has this many offers, the daemon has nothing to do for it, and reports can wait. */
const offersAmple = 16
const reportDelayMs = 10

/** Unclaimed offers of each pool, keyed by request ID, in arrival order. */
const pools = new Map<string, Map<number, Work>>()

let supervisors: Request<'prepare'> | undefined
const ready = new Set<Supervisor>()
/**
 * Supervisors whose pool has no offers at the moment. The next tranche of an array often follows
 * soon, and starting a supervisor costs more than several short tasks.
 */
const lingering = new Map<Supervisor, { readonly pool: string; readonly timer: Timer }>()
const lingerMs = 2_000
let filling: Timer | undefined
/**
 * Idle supervisors are started only after this long without a request, so that they cause no delay.
 */
const quietMs = 300
/**
 * Delay before replacing an idle supervisor that exited on its own, because its replacement may do
 * the same.
 */
const respawnDelayMs = 5_000

function handleRequest(request: StarterRequest): void {
  switch (request.kind) {
    case 'prepare':
      supervisors = request
      return fillSoon()
    case 'start':
      return start(request)
    case 'run':
      return void runCommand(request)
    case 'abort':
      return running.get(request.id)?.abort()
    case 'offer':
      return offer(request)
    case 'withdraw':
      return withdraw(request.id)
    case 'keep':
      return resume(request)
    case 'halt':
      return void halt(request, request.reason)
    default:
      return request satisfies never
  }
}

function start(work: Work): void {
  const [first] = ready
  const [same] = [...lingering].find(([, { pool }]) => pool === work.pool) ?? []
  const supervisor = same ?? first ?? openSupervisor()
  if (supervisor) supervisor.begin(work)
  else report({ id: work.id, kind: 'failed' })
  fillSoon()
}

/** A task may have modified its supervisor, for example its priority, so no other pool gets it. */
function linger(supervisor: Supervisor, pool: string): void {
  if (!process.connected || lingering.size >= (supervisors?.ready ?? 0)) return supervisor.end()
  lingering.set(supervisor, { pool, timer: clock.after(lingerMs, () => supervisor.end()) })
}

function stopLingering(supervisor: Supervisor): void {
  lingering.get(supervisor)?.timer.stop()
  lingering.delete(supervisor)
}

function fillSoon(delayMs = quietMs): void {
  filling?.stop()
  filling = clock.after(delayMs, () => {
    if (!process.connected || ready.size >= (supervisors?.ready ?? 0)) return
    const supervisor = openSupervisor()
    if (!supervisor) return
    ready.add(supervisor)
    // Start one at a time, so that a request that arrives in between takes priority.
    fillSoon(0)
  })
}

function openSupervisor(): Supervisor | undefined {
  const child = supervisors && spawnDetached(supervisors)
  const pid = child?.pid
  if (!child || pid === undefined) return undefined
  // A write to a process that was just killed may fail. Its exit is reported regardless.
  child.stdin?.on('error', () => {})
  child.stdin?.write(supervisors!.program)
  let mark = 0
  let current: { work: Work; sinceMs: number; timer: Timer } | undefined
  const assign = (work: Work | undefined): void => {
    busy += (work ? 1 : 0) - (current ? 1 : 0)
    current?.timer.stop()
    current = work && { work, sinceMs: clock.monotonicMs(), timer: enforceWalltime(work.limits) }
    if (!work) return
    child.stdin?.write(work.input)
    // The previous task may have stopped the supervisor.
    child.kill('SIGCONT')
    report({ id: work.id, kind: 'started', pid }, delayFor(work.pool))
  }
  const supervisor: Supervisor = {
    begin(work) {
      ready.delete(supervisor)
      stopLingering(supervisor)
      mark = sweeper.mark()
      assign(work)
    },
    end() {
      stopLingering(supervisor)
      child.stdin?.end()
    },
  }
  child.on('exit', (code, signal) => {
    if (ready.delete(supervisor)) fillSoon(respawnDelayMs)
    stopLingering(supervisor)
    if (current) {
      const {
        work: {
          id,
          limits: { base },
        },
        sinceMs,
      } = current
      const durationMs = clock.monotonicMs() - sinceMs
      if (signal !== null) recordKilled(base, pid, { exitCode: exitCode(code, signal), durationMs })
      report({ id, kind: 'ended', code, signal })
    }
    assign(undefined)
    exitIfIdle()
  })
  child.stdout?.on('data', () => {
    if (!current) return
    const { id, pool } = current.work
    mark = sweeper.sweep(pid, mark)
    const next = take(pool)
    // Start the next task first. Otherwise the daemon would briefly see the slot as free.
    assign(next)
    report({ id, kind: 'ended', code: 0, signal: null }, delayFor(pool))
    if (!next) linger(supervisor, pool)
  })
  return supervisor
}

function spawnDetached({ argv, env, cwd }: Request<'prepare'>): ChildProcess | undefined {
  const [program = '', ...rest] = argv
  try {
    const child = spawn(program, rest, {
      detached: true,
      stdio: ['pipe', 'pipe', 'ignore'],
      env,
      cwd,
    })
    child.on('error', () => {})
    return child
  } catch {
    return undefined
  }
}

function offer(work: Work): void {
  const waiting = pools.get(work.pool)
  if (waiting) waiting.set(work.id, work)
  else pools.set(work.pool, new Map([[work.id, work]]))
}

function take(pool: string): Work | undefined {
  for (const work of pools.get(pool)?.values() ?? []) {
    remove(pool, work.id)
    return work
  }
  return undefined
}

function withdraw(id: number): void {
  for (const pool of pools.keys()) {
    if (remove(pool, id)) report({ id, kind: 'withdrawn' })
  }
}

function remove(pool: string, id: number): boolean {
  const waiting = pools.get(pool)
  const was = waiting?.delete(id) ?? false
  if (waiting?.size === 0) pools.delete(pool)
  return was
}

async function runCommand({ id, argv, ...limits }: Request<'run'>): Promise<void> {
  const caller = new AbortController()
  running.set(id, caller)
  // Report immediately, so that the daemon can kill the command if the starter fails.
  const onStarted = (pid: number): void => send([{ id, kind: 'started', pid }])
  try {
    const result = await run(argv, { ...limits, signal: caller.signal, onStarted })
    report({ id, kind: 'answer', result })
  } catch (cause) {
    const code = cause instanceof SchedulerFailure ? cause.code : 'missing'
    report({ id, kind: 'noAnswer', code, words: String((cause as Error).message) })
  }
  running.delete(id)
  exitIfIdle()
}

function exitIfIdle(): void {
  if (!process.connected && running.size === 0 && busy === 0) process.exit()
}

/** Batches events, because waking the daemon costs more than parsing a message. */
function report(event: StarterEvent, delayMs = 0): void {
  unsent.push(event)
  if (sending && sending.delayMs <= delayMs) return
  sending?.timer.stop()
  const timer = clock.after(delayMs, () => {
    send(unsent)
    unsent = []
    sending = undefined
  })
  sending = { timer, delayMs }
}

function delayFor(pool: string): number {
  return (pools.get(pool)?.size ?? 0) >= offersAmple ? reportDelayMs : 0
}

function send(events: readonly StarterEvent[]): void {
  // The daemon may have exited in the meantime.
  if (process.connected) process.send?.(events, undefined, undefined, () => {})
}

process.on('message', (requests: readonly StarterRequest[]) => {
  for (const request of requests) handleRequest(request)
})
process.on('disconnect', () => {
  pools.clear()
  for (const supervisor of [...ready, ...lingering.keys()]) supervisor.end()
  ready.clear()
  exitIfIdle()
})
