// Stores values by key in the user's state directory, separately for each site.

import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { deserialize, serialize } from 'node:v8'
import { crc32 } from 'node:zlib'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { Context } from './command.ts'
import { replaceThrough, uniqueSuffix } from './shared-files.ts'
import { makeRoom, stateDirectory } from './state-directory.ts'

export interface Table<Value> {
  keys(): string[]
  /** Returns undefined if the entry is missing or damaged. */
  get(key: string): Value | undefined
  put(key: string, value: Value): void
  remove(key: string): void
}

/** The name of an entry's file is its key after a prefix that identifies the site. */
export const sitePrefixLength = 17

export function openTable<Value>(
  { terminal, directory }: Pick<Context, 'terminal' | 'directory'>,
  name: string,
  max = Infinity,
  { isSynced = false } = {},
): Table<Value> {
  const state = stateDirectory(terminal)
  // Each site has its own entries in these directories, so that an empty one means no work.
  const prefix = `${sha256Hex(directory).slice(0, sitePrefixLength - 1)}-`
  const [own, parts] = [join(state, name), join(state, 'parts')]
  let isCreated = false
  const create = (): void => {
    if (!isCreated) mkdirSync(own, { recursive: true, mode: 0o700 })
    isCreated = true
  }
  const pathOf = (key: string): string => join(own, prefix + key)
  return {
    keys() {
      create()
      // Opening the directory revalidates it.
      const names = readdirSync(own).filter((one) => one.startsWith(prefix))
      return names.map((one) => one.slice(prefix.length))
    },
    get(key) {
      try {
        const bytes = readFileSync(pathOf(key))
        return isIntact(bytes) ? (deserialize(bytes) as Value) : undefined
      } catch (error) {
        const { code = 'ENOENT' } = error as NodeJS.ErrnoException
        if (code === 'ENOENT' || code === 'ESTALE') return undefined
        throw error
      }
    },
    put(key, value) {
      create()
      mkdirSync(parts, { recursive: true, mode: 0o700 })
      if (max < Infinity) makeRoom(own, max)
      replaceThrough(
        { path: pathOf(key), part: join(parts, uniqueSuffix()), isSynced },
        withChecksum(serialize(value)),
      )
    },
    remove: (key) => rmSync(pathOf(key), { force: true }),
  }
}

/** `deserialize` ignores what follows the value. */
function withChecksum(bytes: Buffer): Buffer {
  return Buffer.concat([bytes, Buffer.from(`\0crc${crc32(bytes).toString(16).padStart(8, '0')}`)])
}

/** The entries of earlier releases have no checksum. */
function isIntact(bytes: Buffer): boolean {
  const hasChecksum = bytes.subarray(-12, -8).toString() === '\0crc'
  return !hasChecksum || withChecksum(bytes.subarray(0, -12)).equals(bytes)
}

/** Creates nothing for an account that has no such table. */
export function readEntry<Value>(context: Context, name: string, key: string): Value | undefined {
  const exists = existsSync(join(stateDirectory(context.terminal), name))
  return exists ? openTable<Value>(context, name).get(key) : undefined
}
