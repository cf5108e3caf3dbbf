// Loads the optional native addon (addon.c), which makes large transfers cheaper and file times exact. A package has it in
// `lib/`, and a checkout compiles it. Every caller also works without it.

import { existsSync, mkdirSync, readFileSync } from 'node:fs'
import type { Duplex } from 'node:stream'
import { fileURLToPath } from 'node:url'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import { ok, refuse, type Outcome } from '../../protocol/base/outcome.ts'
import { compileLibrary } from './compile-library.ts'
import { messageOf } from './failure.ts'

export interface Addon {
  /** How many buffers this processor hashes in little more time than one. */
  readonly lanes: number
  /** Hashes up to 8 buffers of one length in the thread pool, and returns the joined digests. */
  sha256(...buffers: Uint8Array[]): Promise<Buffer>
  /** Returns -1 on failure. */
  dup(fd: number): number
  /** Returns the user ID at the other end of a Unix socket, or -1. */
  peerUser(fd: number): number
  /** Calls listxattr(2) on a path that ends with NUL. The list is empty on failure. */
  listAttributes(path: Buffer): Buffer
  /** Calls utimensat(2): with flag 1 in the thread pool, with 2 on a link itself. Returns whether it has succeeded. */
  setTimes(
    file: Buffer | number,
    accessedNs: bigint,
    modifiedNs: bigint,
    flags: number,
  ): boolean | Promise<boolean>
}

type Loaded = Outcome<
  { readonly path: string; readonly exports: Addon },
  { readonly detail: string }
>

export const addonName = `addon-${process.platform}-${process.arch}.node`
const flags = ['-s', '-Wl,-z,now']
let loaded: Loaded | undefined

export function loadAddon(): Loaded {
  if (loaded) return loaded
  try {
    const module = { path: addonPath(), exports: {} as Addon }
    process.dlopen(module, module.path)
    return (loaded = ok(module))
  } catch (error) {
    return (loaded = refuse({ detail: `large transfers are slower: ${messageOf(error)}` }))
  }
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

function addonPath(): string {
  const root = fileURLToPath(new URL('../../', import.meta.url))
  const source = `${root}node/system/addon.c`
  if (process.platform !== 'linux' || !existsSync(source)) return `${root}lib/${addonName}`
  const version = sha256Hex(flags.join() + readFileSync(source, 'utf8')).slice(0, 12)
  const target = `${root}.cache/${version}-${addonName}`
  if (existsSync(target)) return target
  mkdirSync(`${root}.cache`, { recursive: true })
  compileLibrary({ source, target, flags, neededBy: 'the native addon' })
  return target
}
