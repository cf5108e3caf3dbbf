// Loads the optional native addon (addon.c), which makes large transfers cheaper and file times
// exact. Only the command server cannot work without it.

import type { Duplex } from 'node:stream'
import { ok, refuse } from '../../protocol/base/outcome.ts'
import { programFile, type Provided } from './c-programs.ts'
import { messageOf } from './failure.ts'

export interface Addon {
  /** How many buffers this processor hashes in little more time than one. */
  readonly lanes: number
  /** Hashes up to 8 buffers of one length in the thread pool, and returns the joined digests. */
  sha256(...buffers: Uint8Array[]): Promise<Buffer>
  /** Returns the free memory of malloc to the system. */
  trim(): void
  /** Returns -1 on failure. */
  dup(fd: number): number
  /** Returns the user ID at the other end of a Unix socket, or -1. */
  peerUser(fd: number): number
  /** Calls listxattr(2) on a path that ends with NUL. The list is empty on failure. */
  listAttributes(path: Buffer): Buffer
  /** Calls getxattr(2) on a path and a name, which each end with NUL. The value is empty on failure. */
  readAttribute(pathAndName: Buffer): Buffer
  /** Calls lsetxattr(2) likewise, with the remaining bytes as the value. Returns whether it has succeeded. */
  writeAttribute(pathNameAndValue: Buffer): boolean
  /** Calls utimensat(2): with flag 1 in the thread pool, with 2 on a link itself. Returns whether it has succeeded. */
  setTimes(
    file: Buffer | number,
    accessedNs: bigint,
    modifiedNs: bigint,
    flags: number,
  ): boolean | Promise<boolean>
}

type Loaded = Provided<{ readonly exports: Addon }>

let loaded: Loaded | undefined

export function loadAddon(): Loaded {
  return (loaded ??= load())
}

export function addon(): Addon | undefined {
  const found = loadAddon()
  return found.ok ? found.value.exports : undefined
}

/**
 * Returns a second descriptor of an unencrypted socket, for another thread. Node itself transfers
 * only TCP sockets that have not been read.
 */
export function duplicateSocket(stream: Duplex): number | undefined {
  if (stream.constructor !== process.getBuiltinModule('node:net').Socket) return undefined
  const handle = Reflect.get(stream, '_handle') as { readonly fd: number } | null
  const fd = addon()?.dup(handle?.fd ?? -1) ?? -1
  return fd < 0 ? undefined : fd
}

function load(): Loaded {
  const file = programFile('addon')
  if (!file.ok) return file
  try {
    const module = { exports: {} as Addon }
    process.dlopen(module, file.value)
    return ok(module)
  } catch (error) {
    return refuse({ detail: messageOf(error) })
  }
}
