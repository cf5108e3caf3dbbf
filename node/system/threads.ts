// Calls functions in another thread, and runs a worker thread while it is needed.
//
// Invariants: every call settles, also if the other side has ended. An error keeps its code and
// message. An idle thread does not keep the process alive.

import { MessageChannel, MessagePort, Worker } from 'node:worker_threads'
import { clock } from './clock.ts'
import { codeOf, Failure, messageOf } from './failure.ts'

/**
 * Arguments and results are copied, a view with its entire buffer unless that is shared. An argument
 * that is a port is moved.
 */
export type Call<Remote> = <Name extends keyof Remote>(
  name: Name,
  ...args: Remote[Name] extends (...args: infer Args) => unknown ? Args : never
) => Promise<Remote[Name] extends (...args: never) => infer Result ? Awaited<Result> : never>

export interface Thread<Remote> {
  readonly call: Call<Remote>
  /** Starts the thread if necessary, and returns whether it has loaded its program. */
  isReady(): boolean
}

type Message =
  | readonly ['call', id: number, name: string, args: unknown[]]
  | readonly ['result', id: number, value: unknown]
  | readonly ['error', id: number, code: string, message: string]

const idleMs = 30_000

/** Serves the functions of `local` at a port until either end is closed. */
export function openCalls<Remote>(port: MessagePort, local: object): Call<Remote> {
  const functions = local as Record<string, (...args: unknown[]) => unknown>
  const pending = new Map<number, PromiseWithResolvers<never>>()
  let last = 0
  let closed: Failure | undefined
  const respond = async (id: number, name: string, args: unknown[]): Promise<void> => {
    try {
      port.postMessage(['result', id, await functions[name]!(...args)])
    } catch (error) {
      port.postMessage(['error', id, codeOf(error), messageOf(error)])
    }
  }
  port.on('message', (message: Message) => {
    const id = message[1]
    if (message[0] === 'call') return void respond(id, message[2], message[3])
    if (message[0] === 'result') pending.get(id)!.resolve(message[2] as never)
    else pending.get(id)!.reject(new Failure(message[2], message[3]))
    pending.delete(id)
  })
  port.once('close', () => {
    closed = new Failure('broken', 'the work in another thread has ended')
    for (const { reject } of pending.values()) reject(closed)
  })
  return (name, ...args: unknown[]) => {
    if (closed) return Promise.reject(closed)
    const moved = args.filter((one) => one instanceof MessagePort)
    port.postMessage(['call', ++last, name, args], moved)
    return pending.set(last, Promise.withResolvers()).get(last)!.promise
  }
}

/** The program passes its `workerData` to `serveThread`. It does all its work within calls. */
export function openThread<Remote>(program: URL): Thread<Remote> {
  let running: ReturnType<typeof start> | undefined
  function start() {
    const { port1: port, port2 } = new MessageChannel()
    const worker = new Worker(program, { workerData: port2, transferList: [port2] })
    const call = openCalls<Remote>(port, { ready: (): void => void (thread.isReady = true) })
    const thread = { call, port, calls: 0, isReady: false, wasUsed: false }
    // A thread that has failed is replaced at the next check, and its calls fail until then.
    let hasExited = false
    worker.on('error', (error: Error) => process.emitWarning(error))
    worker.once('exit', () => ([hasExited, thread.isReady] = [true, false]))
    const check = (): void => {
      if (hasExited || (thread.calls === 0 && !thread.wasUsed)) {
        running = undefined
        return void worker.terminate()
      }
      thread.wasUsed = false
      clock.deadline(idleMs).addEventListener('abort', check, { once: true })
    }
    clock.deadline(idleMs).addEventListener('abort', check, { once: true })
    worker.unref()
    port.unref()
    return thread
  }
  return {
    isReady() {
      try {
        return (running ??= start()).isReady
      } catch (error) {
        // The account has reached its limit on threads.
        if (codeOf(error) === 'ERR_WORKER_INIT_FAILED') return false
        throw error
      }
    },
    async call(name, ...args) {
      const thread = (running ??= start())
      thread.wasUsed = true
      if (thread.calls++ === 0) thread.port.ref()
      try {
        return await thread.call(name, ...args)
      } finally {
        if (--thread.calls === 0) thread.port.unref()
      }
    },
  }
}

export function serveThread(workerData: unknown, functions: object): Promise<void> {
  return openCalls<{ ready(): void }>(workerData as MessagePort, functions)('ready')
}
