// Starts processes for a node, and reports how they end. This is a process of its own because it is
// small: to start a process, the kernel copies the memory map. That takes a large process
// milliseconds, in which it can do nothing else, and this one a fraction of one.
//
// A supervisor gets its next task from here at once, because the node has offered it before. This
// process keeps the limits of tasks. It ends what they leave running before it reports their end.
//
// Invariants: processes that are started to go on outlive this one. Supervisors and commands end
// before it, a command at its time limit at the latest. Without the node no new work is given out,
// and when no command and no supervisor runs any more, this process ends.

import { spawn, type ChildProcess } from 'node:child_process'
import { clock, type Timer } from '../../system/clock.ts'
import { SchedulerFailure } from '../driver.ts'
import { exitCode, run } from './exec.ts'
import { halt, keepWalltime, resume } from './halt.ts'
import type { StartNews, StartOrder } from './starter.ts'
import { openSweeper } from './task-processes.ts'
import { recordKilled } from './task-records.ts'

type Order<Kind extends StartOrder['kind']> = Extract<StartOrder, { kind: Kind }>
type Work = Order<'start' | 'offer'>

interface Supervisor {
  begin(work: Work): void
  /** Ends a supervisor that has no task. */
  end(): void
}

const running = new Map<number, AbortController>()
let busy = 0
const sweeper = openSweeper()
let untold: StartNews[] = []

/** For each pool the offers that nobody has taken, by the ids of their orders, in order. */
const pools = new Map<string, Map<number, Work>>()

let supervisors: Order<'prepare'> | undefined
const ready = new Set<Supervisor>()
let filling: Timer | undefined
/** Idle supervisors are started when no order has come for so long, so that they delay nothing. */
const quietMs = 300
/** The pause after an idle supervisor has ended by itself. Others may do the same. */
const endedMs = 5_000

function obey(order: StartOrder): void {
  switch (order.kind) {
    case 'prepare':
      supervisors = order
      return fillSoon()
    case 'start':
      return start(order)
    case 'run':
      return void answer(order)
    case 'abort':
      return running.get(order.id)?.abort()
    case 'offer':
      return offer(order)
    case 'withdraw':
      return withdraw(order.id)
    case 'keep':
      return resume(order)
    case 'halt':
      return void halt(order, order.reason)
    default:
      return order satisfies never
  }
}

function start(work: Work): void {
  const [first] = ready
  const supervisor = first ?? openSupervisor()
  if (supervisor) supervisor.begin(work)
  else tell({ id: work.id, kind: 'failed' })
  fillSoon()
}

function fillSoon(delayMs = quietMs): void {
  filling?.stop()
  filling = clock.after(delayMs, () => {
    if (!process.connected || ready.size >= (supervisors?.ready ?? 0)) return
    const supervisor = openSupervisor()
    if (!supervisor) return
    ready.add(supervisor)
    // One at a time, because an order that has come in the meantime goes first.
    fillSoon(0)
  })
}

function openSupervisor(): Supervisor | undefined {
  const child = supervisors && spawnDetached(supervisors)
  const pid = child?.pid
  if (!child || pid === undefined) return undefined
  // A write to a process that has just been killed may fail. Its end is reported anyway.
  child.stdin?.on('error', () => {})
  child.stdin?.write(supervisors!.program)
  let mark = 0
  let current: { work: Work; sinceMs: number; timer: Timer } | undefined
  const go = (work: Work | undefined): void => {
    busy += (work ? 1 : 0) - (current ? 1 : 0)
    current?.timer.stop()
    current = work && { work, sinceMs: clock.monotonicMs(), timer: keepWalltime(work.limits) }
    if (!work) return
    child.stdin?.write(work.input)
    // The task before may have stopped it.
    child.kill('SIGCONT')
    tell({ id: work.id, kind: 'started', pid })
  }
  const supervisor: Supervisor = {
    begin(work) {
      ready.delete(supervisor)
      mark = sweeper.mark()
      go(work)
    },
    end: () => child.stdin?.end(),
  }
  child.on('exit', (code, signal) => {
    if (ready.delete(supervisor)) fillSoon(endedMs)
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
      tell({ id, kind: 'ended', code, signal })
    }
    go(undefined)
    leave()
  })
  child.stdout?.on('data', () => {
    if (!current) return
    const { id, pool } = current.work
    mark = sweeper.sweep(pid, mark)
    const next = take(pool)
    // In this order: otherwise its slot would seem free to the node for a moment.
    go(next)
    tell({ id, kind: 'ended', code: 0, signal: null })
    // A task may have changed it, for example its priority. The next job gets another supervisor.
    if (!next) supervisor.end()
  })
  return supervisor
}

function spawnDetached({ argv, env, cwd }: Order<'prepare'>): ChildProcess | undefined {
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
    if (remove(pool, id)) tell({ id, kind: 'withdrawn' })
  }
}

function remove(pool: string, id: number): boolean {
  const waiting = pools.get(pool)
  const was = waiting?.delete(id) ?? false
  if (waiting?.size === 0) pools.delete(pool)
  return was
}

async function answer({ id, argv, ...limits }: Order<'run'>): Promise<void> {
  const caller = new AbortController()
  running.set(id, caller)
  // At once, so that the node can end the command if this process fails.
  const onStarted = (pid: number): void => send([{ id, kind: 'started', pid }])
  try {
    const result = await run(argv, { ...limits, signal: caller.signal, onStarted })
    tell({ id, kind: 'answer', result })
  } catch (cause) {
    const code = cause instanceof SchedulerFailure ? cause.code : 'missing'
    tell({ id, kind: 'noAnswer', code, words: String((cause as Error).message) })
  }
  running.delete(id)
  leave()
}

function leave(): void {
  if (!process.connected && running.size === 0 && busy === 0) process.exit()
}

/** Reports at once what happened at once: to wake the node costs more than to read the message. */
function tell(news: StartNews): void {
  if (untold.push(news) > 1) return
  clock.after(0, () => {
    send(untold)
    untold = []
  })
}

function send(news: readonly StartNews[]): void {
  // The node may have ended in the meantime.
  if (process.connected) process.send?.(news, undefined, undefined, () => {})
}

process.on('message', obey)
process.on('disconnect', () => {
  pools.clear()
  for (const supervisor of ready) supervisor.end()
  ready.clear()
  leave()
})
