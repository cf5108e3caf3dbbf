// Client of the starter, a small helper process that starts processes which outlive the daemon and
// runs commands as exec.ts does. See starter-process.ts for the rationale.
//
// Invariant: a caller that waits for a result always receives one, even if the starter fails.

import { fork, type ChildProcess } from 'node:child_process'
import { clock } from '../../system/clock.ts'
import { SchedulerFailure, type SchedulerFailureCode } from '../driver.ts'
import { exitCode, outputBytesMaxDefault, signalGroup, type Run, type RunResult } from './exec.ts'
import type { HaltReason, Limits } from './halt.ts'
import { ownEnvironment } from './inherited-environment.ts'

/** Requests to the starter; see starter-process.ts. */
export type StarterRequest =
  /** Sent first if supervisors are used. */
  | ({ readonly id: number; readonly kind: 'prepare' } & Supervisors)
  | ({ readonly id: number; readonly kind: 'start' | 'offer' } & Work)
  /** Withdraws an offer. */
  | { readonly id: number; readonly kind: 'withdraw' }
  | ({ readonly id: number; readonly kind: 'keep' } & Limits)
  | ({ readonly id: number; readonly kind: 'halt'; readonly reason: HaltReason } & Omit<
      Limits,
      'walltimeMs'
    >)
  | ({ readonly id: number; readonly kind: 'run' } & Start & RunLimits)
  /** Aborts a run. */
  | { readonly id: number; readonly kind: 'abort' }

/**
 * Processes that run work items sequentially. Each reads a request from standard input, and writes
 * a line when the work is done.
 */
export interface Supervisors extends Start {
  /** Script that each supervisor reads first. */
  readonly program: string
  /**
   * Number of idle supervisors to maintain, because starting one takes longer than a short task.
   */
  readonly ready: number
}

interface Work {
  /**
   * A supervisor that has finished work from a pool can continue with an offer from the same pool.
   */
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

export type StarterEvent =
  | { readonly id: number; readonly kind: 'started'; readonly pid: number }
  /** The process could not be started, because the system is out of processes or memory. */
  | { readonly id: number; readonly kind: 'failed' }
  /** The offer was withdrawn before a supervisor claimed it. */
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
   * Called once, unless the daemon exits first. The code is undefined if the starter has failed and
   * cannot report the exit.
   */
  readonly onExit: (code: number | undefined) => void
}

export type WatchedWork = Work & Watched

/** Handle of an offer. */
export interface Handle {
  /**
   * Resolves when a supervisor has claimed the offer or none will. In the latter case `onExit` is
   * not called.
   */
  withdraw(): Promise<void>
}

export interface Starter {
  /** Launches the starter in advance, so that the first caller does not wait for it. */
  warm(): void
  /** Runs work under a supervisor, within its limits. It keeps running if the daemon exits. */
  start(work: WatchedWork): void
  /** Offers work to the next supervisor of the pool that becomes free. */
  offer(work: WatchedWork): Handle
  /** Enforces the limits of a task whose supervisor was started by a previous starter. */
  adopt(limits: Limits): void
  /** Terminates a supervised task, regardless of which process started the supervisor. */
  halt(task: Omit<Limits, 'walltimeMs'>, reason: HaltReason): void
  /**
   * Like `run` in exec.ts. If the daemon exits, the command continues until it finishes or times
   * out.
   *
   * @throws SchedulerFailure also `unreachable` if the starter and the command were terminated, in
   * which case the command's effect is unknown
   */
  readonly run: Run
  /**
   * Disconnects from the starter. Started processes keep running without being reported, and runs
   * fail with `aborted`.
   */
  close(): void
}

interface PendingRequest {
  onEvent(event: StarterEvent): void
  onFailure(failure: SchedulerFailure): void
}

/** Time after a command's timeout by which the starter must have reported its exit. */
const starterSlackMs = 10_000

/**
 * Creates a starter client. The process is launched on demand, and again after it exits.
 *
 * @param before argument prefix for the starter's own command, for example to set limits for all
 * its children
 */
export function openStarter({
  before = [],
  supervisors,
}: {
  readonly before?: readonly string[]
  readonly supervisors?: Supervisors
} = {}): Starter {
  const pending = new Map<number, PendingRequest>()
  let child: ChildProcess | undefined
  let last = 0
  let runs = 0
  let unsent: StarterRequest[] = []
  const lose = (failure: SchedulerFailure): void => {
    child = undefined
    unsent = []
    const lost = Array.from(pending.values())
    pending.clear()
    for (const entry of lost) entry.onFailure(failure)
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
      // Without the compile cache, startup takes an additional half second of CPU time.
      env: ownEnvironment('NODE_COMPILE_CACHE'),
    })
    const onStarterExit = (): void => {
      if (child === opened) lose(starterFailure('the command starter process exited'))
    }
    opened.on('message', (all: readonly StarterEvent[]) => {
      for (const event of all) {
        if (child === opened) pending.get(event.id)?.onEvent(event)
      }
    })
    opened.on('error', onStarterExit)
    opened.on('exit', onStarterExit)
    opened.unref()
    if (runs === 0) opened.channel?.unref()
    if (supervisors) sendTo(opened, [{ id: ++last, kind: 'prepare', ...supervisors }])
    return opened
  }
  const fail = ({ id }: StarterRequest, cause: unknown): void =>
    pending
      .get(id)
      ?.onFailure(starterFailure('cannot send a request to the command starter process', cause))
  const sendTo = (to: ChildProcess, requests: readonly StarterRequest[]): void => {
    to.send(requests, (error) => {
      if (error) for (const request of requests) fail(request, error)
    })
  }
  const flush = (): void => {
    const requests = unsent
    unsent = []
    try {
      if (requests.length > 0) sendTo((child ??= open()), requests)
    } catch (cause) {
      queueMicrotask(() => {
        for (const request of requests) fail(request, cause)
      })
    }
  }
  /** Offers come in dozens, so they share a message. */
  const send = (request: StarterRequest): void => {
    unsent.push(request)
    if (request.kind !== 'offer') flush()
    else if (unsent.length === 1) queueMicrotask(flush)
  }
  const onStarterStuck = (): void => {
    const stuck = child
    lose(starterFailure('the command starter process is not responding'))
    stuck?.kill('SIGKILL')
  }
  /** A pending run keeps this process alive, as a direct child process would. */
  const waiting = (by: 1 | -1): void => {
    runs += by
    if (runs > 0) child?.channel?.ref()
    else child?.channel?.unref()
  }
  const watch = (kind: 'start' | 'offer', work: WatchedWork): Handle => {
    const { pool, input, limits, ...watched } = work
    const id = ++last
    const known = Promise.withResolvers<void>()
    pending.set(id, pendingStart(watched, { known: known.resolve, over: () => pending.delete(id) }))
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
    adopt: (limits) => send({ id: ++last, kind: 'keep', ...limits }),
    halt: (task, reason) => send({ id: ++last, kind: 'halt', ...task, reason }),
    async run(argv, options) {
      const program = argv[0] ?? ''
      const { timeoutMs, signal, input = '', cwd = process.cwd() } = options
      if (signal?.aborted) {
        throw new SchedulerFailure('aborted', `${program} was not started`, signal.reason)
      }
      const id = ++last
      const abort = (): void => send({ id, kind: 'abort' })
      signal?.addEventListener('abort', abort, { once: true })
      const timer = clock.after(timeoutMs + starterSlackMs, onStarterStuck)
      waiting(1)
      try {
        return await new Promise<RunResult>((resolve, reject) => {
          pending.set(id, pendingRun(resolve, reject, signal))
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
      unsent = []
      for (const [id, entry] of pending) {
        pending.delete(id)
        entry.onFailure(new SchedulerFailure('aborted', 'the command starter was closed'))
      }
      if (closing?.connected) closing.disconnect()
    },
  }
}

function starterFailure(message: string, cause?: unknown): SchedulerFailure {
  return new SchedulerFailure('unreachable', message, cause)
}

/**
 * Creates the handler for a start or offer request. Calls `known` when it is decided whether the
 * work will run, and `over` after the last event.
 */
function pendingStart(
  watched: Watched,
  { known, over }: { known: () => void; over: () => void },
): PendingRequest {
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
    onEvent(event) {
      if (event.kind === 'started') {
        known()
        watched.onStarted(event.pid)
      } else if (event.kind === 'withdrawn') drop()
      else end(event.kind === 'ended' ? exitCode(event.code, event.signal) : undefined)
    },
    // The caller closed the starter itself, so it expects no report.
    onFailure: ({ code }) => (code === 'aborted' ? drop() : end(undefined)),
  }
}

function pendingRun(
  resolve: (result: RunResult) => void,
  reject: (failure: SchedulerFailure) => void,
  signal: AbortSignal | undefined,
): PendingRequest {
  let group: number | undefined
  return {
    onEvent(event) {
      if (event.kind === 'started') group = event.pid
      else if (event.kind === 'answer') resolve(event.result)
      else if (event.kind === 'noAnswer') {
        const cause: unknown = event.code === 'aborted' ? signal?.reason : undefined
        reject(new SchedulerFailure(event.code, event.words, cause))
      }
    },
    onFailure(failure) {
      // No process remains that would enforce the command's limits.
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
