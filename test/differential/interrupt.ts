// Interrupts a command that runs in this process at one of its writes to the file system.
//
// After a kill, all its writes and requests fail, so that no cleanup has an effect, and its locks
// name a process that does not exist. On a full disk, only the calls that need space fail. The
// interrupted write of data is left half done.

import { AsyncLocalStorage } from 'node:async_hooks'
import fs from 'node:fs'
import http from 'node:http'
import { syncBuiltinESMExports } from 'node:module'
import type { Interruption } from './case.ts'

type Call = (this: unknown, ...args: unknown[]) => unknown

const current = new AsyncLocalStorage<Interruption & { writes: number }>()
const writingData = ['writeFile', 'appendFile']
const allocating = [...writingData, 'write', 'open', 'mkdir', 'symlink', 'link', 'copyFile']
const modifying = ['rename', 'rm', 'rmdir', 'unlink', 'chmod', 'utimes', 'truncate', 'ftruncate']
/** PID_MAX_LIMIT, which Linux never assigns. */
const unusedPid = 2 ** 22

/** Returns whether the command reached the write. `interceptWrites` must have been called. */
export async function interrupt(
  how: Interruption,
  command: () => Promise<unknown>,
): Promise<boolean> {
  const state = { ...how, writes: 0 }
  await current.run(state, command)
  return state.writes >= how.write
}

export async function interceptWrites(): Promise<void> {
  await using handle = await fs.promises.open(import.meta.filename)
  const handles = Object.getPrototypeOf(handle) as object
  for (const name of [...allocating, ...modifying]) {
    wrap(fs, `${name}Sync`, (call, args) => {
      const { error, performed } = decide(name, args, 1)
      const result = performed && current.exit(() => call(...performed))
      if (error) throw error
      return result
    })
    for (const owner of [fs.promises, handles]) {
      wrap(owner, name, async (call, args) => {
        const { error, performed } = decide(name, args, owner === handles ? 0 : 1)
        const result = await (performed && current.exit(() => call(...performed)))
        if (error) throw error
        return result
      })
    }
  }
  wrap(http, 'request', (call, args) => {
    const { kind, writes, write } = current.getStore()!
    if (kind === 'kill' && writes >= write) throw new Error('killed')
    return call(...args)
  })
  const { pid } = process
  Object.defineProperty(process, 'pid', {
    get: () => (current.getStore()?.kind === 'kill' ? unusedPid : pid),
  })
  syncBuiltinESMExports()
}

/** Replaces a method, if it exists, for interrupted commands only. */
function wrap(
  owner: object,
  name: string,
  replacement: (call: Call, args: unknown[]) => unknown,
): void {
  const original = Reflect.get(owner, name) as Call | undefined
  if (!original) return
  Reflect.set(owner, name, function (this: unknown, ...args: unknown[]) {
    return current.getStore() ? replacement(original.bind(this), args) : original.apply(this, args)
  })
}

/** Returns the arguments with which the call is performed, if at all, and the error that follows. */
function decide(
  name: string,
  args: unknown[],
  dataIndex: number,
): { readonly performed?: unknown[]; readonly error?: Error } {
  const state = current.getStore()!
  const isRead = name === 'open' && !opensForWriting(args[1])
  if (isRead || (name === 'mkdir' && fs.existsSync(args[0] as string))) return { performed: args }
  const isAffected = state.kind === 'kill' || allocating.includes(name)
  if (++state.writes < state.write || !isAffected) return { performed: args }
  const error = Object.assign(new Error(state.kind), {
    code: state.kind === 'kill' ? 'EIO' : 'ENOSPC',
  })
  if (state.writes > state.write || !writingData.includes(name)) return { error }
  const data = Buffer.from(args[dataIndex] as string)
  return { error, performed: args.with(dataIndex, data.subarray(0, data.length >> 1)) }
}

function opensForWriting(flags: unknown): boolean {
  const { O_CREAT, O_TRUNC } = fs.constants
  if (typeof flags === 'number') return (flags & (O_CREAT | O_TRUNC)) !== 0
  return typeof flags === 'string' && /[wa]/.test(flags)
}
