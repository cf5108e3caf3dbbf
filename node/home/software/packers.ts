// Runs tasks in packer processes of low priority, and shares them among users [EXPORT-1].

import { fork, type ChildProcess } from 'node:child_process'
import { on } from 'node:events'
import type { Hash } from '../../../protocol/base/ids.ts'
import { ownEnvironment } from '../../scheduler/processes/inherited-environment.ts'
import { clock, type Timer } from '../../system/clock.ts'
import { Failure } from '../../system/failure.ts'
import type { PackerMessage, PackerTasks } from './packer-process.ts'

export type RunPacker = <Name extends keyof PackerTasks>(
  name: Name,
  task: Parameters<PackerTasks[Name]>[0],
  store?: (hash: Hash, bytes: Uint8Array) => Promise<void>,
) => Promise<Awaited<ReturnType<PackerTasks[Name]>>>

/** `users` wait for the work, and more may be added until it starts. */
export type Lane = <T>(users: ReadonlySet<string>, work: () => Promise<T>) => Promise<T>

const idleMs = 20_000
const taskMsMax = 2 * 3_600_000
const tasksPerLane = 2

export function openPackers(stopping: AbortSignal): RunPacker {
  const idle = new Map<ChildProcess, Timer>()
  const end = (child: ChildProcess): void => {
    idle.get(child)?.stop()
    idle.delete(child)
    child.kill('SIGKILL')
  }
  stopping.addEventListener('abort', () => [...idle.keys()].forEach(end))
  const start = (): ChildProcess => {
    const child = fork(new URL('./packer-process.ts', import.meta.url), [], {
      execPath: 'nice',
      execArgv: [process.execPath],
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
      serialization: 'advanced',
      cwd: '/',
      env: ownEnvironment('NODE_COMPILE_CACHE'),
    })
    return child.on('exit', () => end(child)).on('error', () => end(child))
  }
  return async (name, task, store) => {
    stopping.throwIfAborted()
    const child = [...idle.keys()].at(-1) ?? start()
    idle.get(child)?.stop()
    idle.delete(child)
    const deadline = clock.after(taskMsMax, () => end(child))
    try {
      child.send({ name, task })
      for await (const event of on(child, 'message', { signal: stopping, close: ['exit'] })) {
        const [message] = event as [PackerMessage]
        stopping.throwIfAborted()
        if (message.kind === 'failed') throw new Failure(message.code, message.message)
        if (message.kind === 'done') {
          idle.set(
            child,
            clock.after(idleMs, () => end(child)),
          )
          return message.result as never
        }
        await store!(message.hash, message.bytes)
        child.send({})
      }
      throw new Failure(
        'exited',
        `the packer process ended with ${child.signalCode ?? child.exitCode}`,
      )
    } finally {
      deadline.stop()
      if (!idle.has(child)) end(child)
    }
  }
}

/** A user has one of the lane's places at most, and then goes to the end of the queue. */
export function openLane(): Lane {
  let waiting: { readonly users: ReadonlySet<string>; start(user: string): void }[] = []
  const active = new Set<string>()
  const advance = (): void => {
    waiting = waiting.filter(({ users, start }) => {
      const user =
        active.size < tasksPerLane ? [...users].find((one) => !active.has(one)) : undefined
      if (user === undefined) return true
      active.add(user)
      start(user)
      return false
    })
  }
  return async (users, work) => {
    const user = await new Promise<string>((start) => {
      waiting.push({ users, start })
      advance()
    })
    try {
      return await work()
    } finally {
      active.delete(user)
      waiting.sort((a, b) => Number(a.users.has(user)) - Number(b.users.has(user)))
      advance()
    }
  }
}
