// Manages the key that identifies the owner of a job. It is created on first use and stored as 64
// hexadecimal digits (the Ed25519 seed) in a file with mode 0600. Anyone who has the key can cancel
// the user's jobs.

import { randomBytes } from 'node:crypto'
import {
  chmodSync,
  linkSync,
  mkdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { userInfo } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import {
  fromHex,
  keyPairFromSeed,
  sameBytes,
  toHex,
  type KeyPair,
} from '../../protocol/base/crypto.ts'
import type { Signer } from '../../protocol/base/note.ts'
import { shellWord } from '../../protocol/base/shell-word.ts'
import { signCaller } from '../../protocol/rules/jobs/users/caller.ts'
import { domainLogin, userSignerName } from '../../protocol/rules/jobs/users/login-name.ts'
import { CommandFailure, failure, usageFailure } from './failure.ts'
import { configDirectory, type SiteTerminal } from './site-selection.ts'
import type { Terminal } from './terminal.ts'

export interface User {
  readonly name: string
  readonly signer: Signer
}

/** Returns the current user and their key, creating the key if necessary. */
export function openUser(terminal: SiteTerminal): User {
  const name = userName(terminal)
  const source = terminal.credentials?.key ?? userKeyPath(terminal)
  const key = typeof source === 'string' ? openKey(source) : keyPairFromSeed(source)
  return { name, signer: { name: userSignerName(name), key } }
}

/** Importing a key takes longer than signing with it, and a submission opens it three times. */
let lastKey: KeyPair | undefined

/** Reads a key file, creating it if necessary. */
export function openKey(path: string): KeyPair {
  const seed = readSeed(path)
  if (seed && lastKey && sameBytes(seed, lastKey.secretKey)) return lastKey
  try {
    return (lastKey = keyPairFromSeed(seed ?? createSeed(path)))
  } catch (error) {
    if (error instanceof CommandFailure) throw error
    throw failure(
      'unwritable',
      `cannot create the key ${path} (${(error as NodeJS.ErrnoException).code}). Make its directory ` +
        'writable, or set XDG_CONFIG_HOME to another one.',
    )
  }
}

/** Signs requests. An account that cannot create a key, such as a monitor's, stays anonymous. */
export function callerSigner(terminal: Terminal): (target: string) => string | undefined {
  try {
    const {
      name,
      signer: { key },
    } = openUser(terminal)
    return (target) => signCaller(name, key, { target, nowMs: terminal.nowEpochMs() })
  } catch (error) {
    if (error instanceof CommandFailure && error.code !== 'unwritable') throw error
    return () => undefined
  }
}

/** Returns the seed of a new key. */
export function freshSeed(): Uint8Array {
  return Uint8Array.from(randomBytes(32))
}

/** Returns random bytes in hexadecimal, which distinguish otherwise identical jobs. */
export function freshNonce(): string {
  return toHex(randomBytes(16))
}

function userKeyPath(terminal: Terminal): string {
  const named = terminal.env['GRIDNODE_USER_KEY']
  if (named) return resolve(terminal.cwd, named)
  return join(configDirectory(terminal), 'user.key')
}

/** Returns the user name at the site: that of a token or login, $GRIDNODE_USER, or the account. */
export function userName(terminal: SiteTerminal): string {
  if (terminal.credentials) return terminal.credentials.user
  let name = terminal.env['GRIDNODE_USER']
  try {
    name ||= domainLogin(userInfo().username)?.short ?? userInfo().username
  } catch {
    // The uid has no passwd entry, which is common in containers.
    name ||= `uid-${process.getuid?.() ?? 0}`
  }
  if (/^[A-Za-z0-9._-]{1,64}$/.test(name)) return name
  throw usageFailure(
    `invalid user name '${name}': only letters, digits, '.', '_' and '-' are allowed; set ` +
      'GRIDNODE_USER to a valid name',
  )
}

function readSeed(path: string): Uint8Array | undefined {
  let text: string
  try {
    const { mode } = statSync(path)
    if ((mode & 0o077) !== 0) {
      throw failure(
        'key_open',
        `user key ${path} is accessible to other users (mode ${(mode & 0o777).toString(8)}, ` +
          `expected 600). Run 'chmod 600 ${path}'. If the key may have been copied, remove it ` +
          'instead: a new key is generated, and jobs submitted with the old key can no longer be ' +
          'cancelled.',
      )
    }
    text = readFileSync(path, 'utf8')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
  const seed = fromHex(text.trim())
  if (seed?.length === 32) return seed
  throw failure(
    'key_malformed',
    `user key ${path} is corrupt: expected 64 hexadecimal digits. Restore it from a backup, or ` +
      `remove it to generate a new key: rm ${shellWord(path)}`,
  )
}

/** If two commands create a key concurrently, the first link wins and both use that key. */
function createSeed(path: string): Uint8Array {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 })
  const fresh = `${path}.${toHex(randomBytes(6))}`
  try {
    writeFileSync(fresh, `${toHex(randomBytes(32))}\n`, { mode: 0o600, flag: 'wx', flush: true })
    chmodSync(fresh, 0o600)
    try {
      linkSync(fresh, path)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error
    }
  } finally {
    rmSync(fresh, { force: true })
  }
  return readSeed(path)!
}
