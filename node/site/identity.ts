// Creates and reads the keys of a site: one per purpose, in files that only their owner can read. A
// file contains the 64 hexadecimal digits of an Ed25519 seed and a newline. The signer names are
// defined in protocol/rules/ledger/statement.ts.
//
// Invariants: a key is generated once and never overwritten. A key that other users could have read
// is not used. No message contains any part of a seed.

import { randomBytes } from 'node:crypto'
import { closeSync, constants, fstatSync, mkdirSync, openSync, readSync, type Stats } from 'node:fs'
import { join } from 'node:path'
import { fromHex, keyPairFromSeed, toHex, type KeyPair } from '../../protocol/base/crypto.ts'
import type { SiteKeys } from '../../protocol/rules/ledger/statement.ts'
import { codeOf, messageOf, Problem } from '../system/failure.ts'
import { createFile } from '../system/files.ts'

/**
 * The purposes of a site's keys.
 * - root: rotates the other keys; stored offline after setup.
 * - statement: signs statements.
 * - log: signs checkpoints.
 * - witness: cosigns the ledgers of other sites.
 * - network: the libp2p identity; signs nothing in the ledger.
 */
export const keyUses = ['root', 'statement', 'log', 'witness', 'network'] as const
type KeyUse = (typeof keyUses)[number]
export type Keys<Use extends KeyUse = KeyUse> = Readonly<Record<Use, KeyPair>>

/** The keys that the daemon uses: all except the root key. */
export const runningKeyUses = ['statement', 'log', 'witness', 'network'] as const

const keysDirectory = 'keys'
/** 32 bytes in hexadecimal and a newline. */
const keyFileBytes = 65

export function keyPath(directory: string, use: KeyUse): string {
  return join(directory, keysDirectory, `${use}.key`)
}

/** Generates all keys of a new site. @throws Problem `exists` if a key already exists */
export function generateKeys(directory: string): Keys {
  mkdirSync(join(directory, keysDirectory), { mode: 0o700, recursive: true })
  return eachKey(keyUses, (use) => generateKey(keyPath(directory, use)))
}

/** Reads the keys named by `uses`. @throws Problem `key` */
export function readKeys<Use extends KeyUse>(directory: string, uses: readonly Use[]): Keys<Use> {
  return eachKey(uses, (use) => readKey(keyPath(directory, use)))
}

export function eachKey<Use extends KeyUse>(
  uses: readonly Use[],
  get: (use: Use) => KeyPair,
): Keys<Use> {
  return Object.fromEntries(uses.map((use) => [use, get(use)])) as Keys<Use>
}

/** Returns the public keys that a genesis lists, in hexadecimal. */
export function siteKeysOf(keys: Keys<'statement' | 'log' | 'witness' | 'network'>): SiteKeys {
  return {
    log: toHex(keys.log.publicKey),
    statement: toHex(keys.statement.publicKey),
    witness: toHex(keys.witness.publicKey),
    network: toHex(keys.network.publicKey),
  }
}

/** Generates a key in a new file with mode 0600. @throws Problem `exists`, `system` */
export function generateKey(path: string): KeyPair {
  const seed = new Uint8Array(randomBytes(32))
  try {
    createFile(path, `${toHex(seed)}\n`, 0o600)
  } catch (cause) {
    if (codeOf(cause) === 'EEXIST') {
      const what = `key ${path} already exists; keys are never overwritten`
      throw new Problem('exists', what, cause)
    }
    throw new Problem('system', `cannot create key ${path}: ${messageOf(cause)}`, cause)
  }
  return keyPairFromSeed(seed)
}

/** @throws Problem `key` if the file is missing, accessible to other users, or not a key */
export function readKey(path: string): KeyPair {
  const seed = fromHex(readKeyText(path))
  if (seed?.length === 32) return keyPairFromSeed(seed)
  throw keyProblem(
    path,
    'expected 64 lowercase hexadecimal digits and a newline',
    'restore the file from a backup',
  )
}

function readKeyText(path: string): string {
  let handle: number
  try {
    handle = openSync(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
  } catch (cause) {
    if (codeOf(cause) === 'ENOENT') {
      throw keyProblem(path, 'no such file', 'restore it from a backup', cause)
    }
    if (codeOf(cause) === 'ELOOP') {
      throw keyProblem(
        path,
        'expected a file, got a symbolic link',
        'replace the link with the key file',
        cause,
      )
    }
    throw keyProblem(path, messageOf(cause), "make the daemon's account its owner", cause)
  }
  try {
    // The check uses the open file, so that the file cannot be swapped before it is read.
    requirePrivate(path, fstatSync(handle))
    const bytes = Buffer.alloc(keyFileBytes + 1)
    const count = readSync(handle, bytes, 0, bytes.length, 0)
    const text = bytes.toString('latin1', 0, count)
    bytes.fill(0)
    return count === keyFileBytes && text.endsWith('\n') ? text.slice(0, -1) : 'not a key'
  } finally {
    closeSync(handle)
  }
}

function requirePrivate(path: string, stats: Stats): void {
  if (!stats.isFile()) throw keyProblem(path, 'not a regular file', 'replace it with the key file')
  const uid = process.getuid?.()
  if (uid !== undefined && stats.uid !== uid) {
    throw keyProblem(path, `expected owner ${uid}, got ${stats.uid}`, `chown ${uid} ${path}`)
  }
  const others = stats.mode & 0o077
  if (others !== 0) {
    const mode = (stats.mode & 0o777).toString(8).padStart(4, '0')
    throw keyProblem(
      path,
      `expected mode 0600, got ${mode}: other users may have read it`,
      `run chmod 600 ${path} if no other user had access to it, otherwise replace the key`,
    )
  }
}

function keyProblem(path: string, what: string, fix: string, cause?: unknown): Problem {
  return new Problem('key', `cannot use key ${path}: ${what}; ${fix}`, cause)
}
