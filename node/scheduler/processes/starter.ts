// Starts processes that outlive the node, and runs commands as exec.ts does, by a small process of
// its own (starter-process.ts, which says why).
//
// Invariant: a caller that waits for an answer always gets one, also when that process fails.

import { fork, type ChildProcess } from 'node:child_process'
import { clock } from '../../system/clock.ts'
import { SchedulerFailure, type SchedulerFailureCode } from '../driver.ts'
import { exitCode, outputBytesMaxDefault, signalGroup, type run, type RunResult } from './exec.ts'
import type { HaltReason, Limits } from './halt.ts'
import { ownEnvironment } from './own-environment.ts'

/** The orders to the starter, and its answers; see starter-process.ts. */
export type StartOrder =
  /** The first order, where there are supervisors. */
  | ({ readonly id: number; readonly kind: 'prepare' } & Supervisors)
  | ({ readonly id: number; readonly kind: 'start' | 'offer' } & Work)
  /** Withdraws an offer. */
  | { readonly id: number; readonly kind: 'withdraw' }
  | ({ readonly id: number; readonly kind: 'keep' } & Limits)
  | ({
      readonly id: number
      readonly kind: 'halt'
      readonly reason: HaltReason
    } & Pick<Limits, 'base' | 'graceMs'>)
  | ({ readonly id: number; readonly kind: 'run' } & Start & RunLimits)
  /** Ends a run. */
  | { readonly id: number; readonly kind: 'abort' }

/**
 * Processes that do one piece of work after another. Each reads an order from its standard input,
 * and writes a line when the work is done.
 */
export interface Supervisors extends Start {
  /** What each one reads first. */
  readonly program: string
  /** How many are kept ready, because starting one takes longer than a short task. */
  readonly ready: number
}

interface Work {
  /** A supervisor that has finished work of a pool can go on with an offer to the same pool. */
  readonly pool: string
  readonly input: string
  readonly limits: Limits
}

interface Start {
  readonly argv: readonly string[]
  readonly env: Readonly<Record<string, string>>
  readonly cwd: string
}

interface RunLimits {
  readonly timeoutMs: number
  readonly outputBytesMax: number
  readonly input: string
}

export type StartNews =
  | { readonly id: number; readonly kind: 'started'; readonly pid: number }
  /** The system could not start it: it has no free processes or memory. */
  | { readonly id: number; readonly kind: 'failed' }
  /** Withdrawn before a process had taken it. */
  | { readonly id: number; readonly kind: 'withdrawn' }
  | {
      readonly id: number
      readonly kind: 'ended'
      readonly code: number | null
      readonly signal: NodeJS.Signals | null
    }
  | { readonly id: number; readonly kind: 'answer'; readonly result: RunResult }
  | {
      readonly id: number
      readonly kind: 'noAnswer'
      readonly code: SchedulerFailureCode
      readonly words: string
    }

interface Watched {
  readonly onStarted: (pid: number) => void
  /**
   * Called once, if we still run: with the exit code, or with undefined when the starter has failed
   * and the end will not be reported.
   */
  readonly onExit: (code: number | undefined) => void
}

export type WatchedWork = Work & Watched

/** An offer. */
export interface Handle {
  /**
   * Resolves when a process has taken the offer, or when none will. Then `onExit` is not called.
   */
  withdraw(): Promise<void>
}

export interface Starter {
  /** Starts the process now, so that the first caller need not wait for it. */
  warm(): void
  /** Runs it by a supervisor, which keeps to the limits and goes on when we end. */
  start(work: WatchedWork): void
  /** Offers it to the next supervisor of the pool that has finished its work. */
  offer(work: WatchedWork): Handle
  /** Keeps the limits of a task whose supervisor an earlier starter has started. */
  keep(limits: Limits): void
  /** Ends a task that has a supervisor, whatever process started that. */
  halt(task: Pick<Limits, 'base' | 'graceMs'>, reason: HaltReason): void
  /**
   * As `run` above. When we end, the command goes on until its own end or its time limit.
   *
   * @throws SchedulerFailure also `unreachable` when the starter and the command have been ended:
   * then it is not known what the command did
   */
  readonly run: typeof run
  /**
   * Lets go of everything. Started processes go on without a report, and runs end with `aborted`.
   */
  close(): void
}

interface Asked {
  hear(news: StartNews): void
  gone(failure: SchedulerFailure): void
}

/** How much later than a command's time limit the starter must have reported the end. */
const starterSlackMs = 10_000

/**
 * Opens the small process that starts others. It is started when it is needed, and again if it
 * ends.
 *
 * @param before arguments before its own command, such as limits for all that it starts
 */
export function openStarter({
  before = [],
  supervisors,
}: {
  readonly before?: readonly string[]
  readonly supervisors?: Supervisors
} = {}): Starter {
  const pending = new Map<number, Asked>()
  let child: ChildProcess | undefined
  let last = 0
  let runs = 0
  const lose = (failure: SchedulerFailure): void => {
    child = undefined
    const lost = Array.from(pending.values())
    pending.clear()
    for (const asked of lost) asked.gone(failure)
  }
  const open = (): ChildProcess => {
    const [execPath, ...args] = before
    const execArgv = execPath === undefined ? [] : [...args, process.execPath]
    const opened = fork(new URL('./starter-process.ts', import.meta.url), [], {
      detached: true,
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
      cwd: '/',
      execPath,
      execArgv,
      // Without the cache it needs half a second longer, and as much processor time.
      env: ownEnvironment('NODE_COMPILE_CACHE'),
    })
    const isGone = (): void => {
      if (child === opened) lose(starterGone('the process that starts commands has ended'))
    }
    opened.on('message', (all: readonly StartNews[]) => {
      for (const news of all) {
        if (child === opened) pending.get(news.id)?.hear(news)
      }
    })
    opened.on('error', isGone)
    opened.on('exit', isGone)
    opened.unref()
    if (runs === 0) opened.channel?.unref()
    if (supervisors) tell(opened, { id: ++last, kind: 'prepare', ...supervisors })
    return opened
  }
  const fail = ({ id }: StartOrder, cause: unknown): void =>
    pending.get(id)?.gone(starterGone('the process that starts commands is deaf', cause))
  const tell = (to: ChildProcess, order: StartOrder): void => {
    to.send(order, (error) => {
      if (error) fail(order, error)
    })
  }
  const send = (order: StartOrder): void => {
    try {
      tell((child ??= open()), order)
    } catch (cause) {
      queueMicrotask(() => fail(order, cause))
    }
  }
  const isStuck = (): void => {
    const stuck = child
    lose(starterGone('the process that starts commands is stuck'))
    stuck?.kill('SIGKILL')
  }
  /** A run that waits for its answer keeps our process alive, as a child of our own would. */
  const waiting = (by: 1 | -1): void => {
    runs += by
    if (runs > 0) child?.channel?.ref()
    else child?.channel?.unref()
  }
  const watch = (kind: 'start' | 'offer', work: WatchedWork): Handle => {
    const { pool, input, limits, ...watched } = work
    const id = ++last
    const known = Promise.withResolvers<void>()
    pending.set(id, startAsked(watched, { known: known.resolve, over: () => pending.delete(id) }))
    send({ id, kind, pool, input, limits })
    return {
      async withdraw() {
        if (pending.has(id)) send({ kind: 'withdraw', id })
        await known.promise
      },
    }
  }
  return {
    warm() {
      child ??= open()
    },
    start: (work) => void watch('start', work),
    offer: (work) => watch('offer', work),
    keep: (limits) => send({ id: ++last, kind: 'keep', ...limits }),
    halt: ({ base, graceMs }, reason) => send({ id: ++last, kind: 'halt', base, graceMs, reason }),
    async run(argv, options) {
      const program = argv[0] ?? ''
      const { timeoutMs, signal, input = '', cwd = process.cwd() } = options
      if (signal?.aborted) {
        throw new SchedulerFailure('aborted', `${program} was not started`, signal.reason)
      }
      const id = ++last
      const abort = (): void => send({ id, kind: 'abort' })
      signal?.addEventListener('abort', abort, { once: true })
      const timer = clock.after(timeoutMs + starterSlackMs, isStuck)
      waiting(1)
      try {
        return await new Promise<RunResult>((resolve, reject) => {
          pending.set(id, runAsked(resolve, reject, signal))
          const env = options.env ?? definedOf(process.env)
          const outputBytesMax = options.outputBytesMax ?? outputBytesMaxDefault
          send({ id, kind: 'run', argv, env, cwd, timeoutMs, outputBytesMax, input })
        })
      } finally {
        pending.delete(id)
        timer.stop()
        signal?.removeEventListener('abort', abort)
        waiting(-1)
      }
    },
    close() {
      const closing = child
      child = undefined
      for (const [id, asked] of pending) {
        pending.delete(id)
        asked.gone(new SchedulerFailure('aborted', 'no answer is waited for any more'))
      }
      if (closing?.connected) closing.disconnect()
    },
  }
}

function starterGone(words: string, cause?: unknown): SchedulerFailure {
  return new SchedulerFailure('unreachable', words, cause)
}

/** `known`: whether it will run; `over`: no further report will come. */
function startAsked(
  watched: Watched,
  { known, over }: { known: () => void; over: () => void },
): Asked {
  const end = (code: number | undefined): void => {
    known()
    over()
    watched.onExit(code)
  }
  const drop = (): void => {
    known()
    over()
  }
  return {
    hear(news) {
      if (news.kind === 'started') {
        known()
        watched.onStarted(news.pid)
      } else if (news.kind === 'withdrawn') drop()
      else end(news.kind === 'ended' ? exitCode(news.code, news.signal) : undefined)
    },
    // We have let go of it ourselves, so nothing waits for it.
    gone: ({ code }) => (code === 'aborted' ? drop() : end(undefined)),
  }
}

function runAsked(
  resolve: (result: RunResult) => void,
  reject: (failure: SchedulerFailure) => void,
  signal: AbortSignal | undefined,
): Asked {
  let group: number | undefined
  return {
    hear(news) {
      if (news.kind === 'started') group = news.pid
      else if (news.kind === 'answer') resolve(news.result)
      else if (news.kind === 'noAnswer') {
        const cause: unknown = news.code === 'aborted' ? signal?.reason : undefined
        reject(new SchedulerFailure(news.code, news.words, cause))
      }
    },
    gone(failure) {
      // No process is left that would keep its limits.
      if (group !== undefined && failure.code !== 'aborted') signalGroup(group, 'SIGKILL')
      reject(failure)
    },
  }
}

function definedOf(variables: NodeJS.ProcessEnv): Record<string, string> {
  const defined: Record<string, string> = {}
  for (const [name, value] of Object.entries(variables)) {
    if (value !== undefined) defined[name] = value
  }
  return defined
}
