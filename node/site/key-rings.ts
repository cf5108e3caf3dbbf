// Stores the keys of later epochs and of rotations within an epoch. Each key ring has its own
// directory below keys/ (`e2`, `e3`, or `e2.1` for the first rotation in epoch 2), together with
// the signed note by which the root key made it valid.
//
// Invariants: a key is never overwritten or removed. A ring that has a note may have been used, and
// no other note is ever signed for its position. A ring without a note has never been used.

import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fromHex, keyPairFromSeed, toHex, type KeyPair } from '../../protocol/base/crypto.ts'
import { parseNote, verifyNote } from '../../protocol/base/note.ts'
import { erasOf } from '../../protocol/rules/ledger/keys.ts'
import { parseStatement } from '../../protocol/rules/ledger/statement.ts'
import type { MemberKeys } from '../../protocol/rules/ledger/tables.ts'
import { StoreError } from '../store/store-error.ts'
import { mayAccess } from '../system/access.ts'
import { Problem } from '../system/failure.ts'
import { createFile, syncDirectory } from '../system/files.ts'
import { eachKey, generateKey, keyPath, readKey, runningKeyUses, type Keys } from './identity.ts'
import { copyAdvice } from './last-backup.ts'

const noteName = 'renewal'
const keysDirectoryName = 'keys'
const ringPattern = /^e([1-9][0-9]{0,8})(?:\.([1-9][0-9]{0,8}))?$/

export interface Ring {
  readonly epoch: number
  /** Number of the rotation within the epoch; 0 for the keys created with the epoch. */
  readonly turn: number
  readonly directory: string
  /** The note signed by the root key; undefined until it has been signed. */
  readonly note: string | undefined
}

type RingUse = 'statement' | 'log' | 'witness'

/**
 * Returns all rings in order, excluding the keys of the first epoch, which are directly in keys/.
 */
export function readRings(directory: string): Ring[] {
  const keysDirectory = join(directory, keysDirectoryName)
  const names = existsSync(keysDirectory) ? readdirSync(keysDirectory) : []
  return names
    .flatMap((name): Ring[] => {
      const match = ringPattern.exec(name)
      if (!match) return []
      const own = join(keysDirectory, name)
      const note = join(own, noteName)
      return [
        {
          epoch: Number(match[1]),
          turn: Number(match[2] ?? 0),
          directory: own,
          note: existsSync(note) ? readFileSync(note, 'utf8') : undefined,
        },
      ]
    })
    .toSorted((a, b) => a.epoch - b.epoch || a.turn - b.turn)
}

/**
 * Returns the keys of a ring that has no note yet. Generates them, unless an interrupted run
 * already did.
 */
export function openRing<Use extends RingUse>(
  directory: string,
  name: string,
  uses: readonly Use[],
): { readonly directory: string; readonly keys: Keys<Use> } {
  const own = join(directory, keysDirectoryName, name)
  if (existsSync(join(own, noteName))) {
    throw new Problem('exists', `the keys in ${own} are already in use; nothing was changed`)
  }
  mkdirSync(own, { mode: 0o700, recursive: true })
  syncDirectory(join(directory, keysDirectoryName))
  const keys = eachKey(uses, (use) => {
    const path = join(own, `${use}.key`)
    return existsSync(path) ? readKey(path) : generateKey(path)
  })
  return { directory: own, keys }
}

/** Stores the ring's note, after which the ring is considered used. */
export function storeRingNote(ring: string, note: string): void {
  createFile(join(ring, noteName), note, 0o600)
}

/**
 * Rejects a ledger that lacks the newest keys and is therefore out of date.
 *
 * @throws StoreError QUARANTINE
 */
export function requireNewestKeys(directory: string, member: MemberKeys | undefined): void {
  const ring = readRings(directory).findLast(({ note }) => note !== undefined)
  const parsed = ring?.note === undefined ? undefined : parseStatement(ring.note)
  const statement = parsed?.ok ? parsed.value.statement : undefined
  if (!ring || !member || !statement || statement.kind === 'federation') return
  const isKnown =
    statement.kind === 'key'
      ? erasOf(member).some(({ keys }) => keys.statement === statement.statement)
      : statement.e <= member.epoch
  if (isKnown) return
  throw new StoreError(
    'QUARANTINE',
    `the root key has signed ${ring.directory}/${noteName}, but the database has no record of ` +
      'it: either it was restored from a backup, or a recovery was interrupted. Run gridnode ' +
      'billing ledger recover',
  )
}

/**
 * Reads the keys that the ledger currently lists, from whichever ring has them, and checks the note
 * of the newest ring, and the root key if it is here.
 *
 * @throws Problem `key` if one is missing or damaged
 */
export function readNamedKeys(
  directory: string,
  member: Pick<MemberKeys, 'keys' | 'root'>,
): Keys<(typeof runningKeyUses)[number]> {
  const rings = readRings(directory).toReversed()
  const find = (use: (typeof runningKeyUses)[number]): KeyPair => {
    const paths = rings.map((ring) => join(ring.directory, `${use}.key`))
    const own = keyPath(directory, use)
    const path = [...paths, own].find((one) => isKey(one, member.keys[use]))
    if (path !== undefined) return readKey(path)
    const newest = rings.find((ring) => ring.note && (use !== 'log' || ring.turn === 0))
    const expected = use === 'network' || !newest ? own : join(newest.directory, `${use}.key`)
    // This names the cause if the file cannot be read.
    if (existsSync(expected) && !mayAccess(expected, 'read')) readKey(expected)
    const otherwise = use === 'network' ? '' : orRecover
    throw new Problem(
      'key',
      `${expected} is ${existsSync(expected) ? 'not the key that the ledger lists' : 'missing'}; ` +
        `${copyAdvice(directory, expected)}${otherwise}`,
    )
  }
  const root = keyPath(directory, 'root')
  if (mayAccess(root, 'read') && !isKey(root, member.root)) {
    throw new Problem(
      'key',
      `${root} is not the root key that the ledger lists; move it away, because the daemon does ` +
        'not need it, and check your other copy',
    )
  }
  // Without its note, the ring in use would be taken for unused, and a rotation would keep its keys.
  const newest = rings.find(
    (ring) => ring.note !== undefined || hasKey(ring, member.keys.statement),
  )
  if (newest && !isSignedBy(newest.note ?? '', member.root)) {
    const path = join(newest.directory, noteName)
    throw new Problem(
      'key',
      `${path} is damaged or missing; ${copyAdvice(directory, path)}${orRecover}`,
    )
  }
  return eachKey(runningKeyUses, find)
}

/** Returns the rings, without those whose damaged note the ledger already has. */
export function usableRings(directory: string, member: MemberKeys): Ring[] {
  const isLogged = (ring: Ring): boolean =>
    ring.epoch < member.epoch || erasOf(member).some(({ keys }) => hasKey(ring, keys.statement))
  return readRings(directory).filter(
    (ring) => isSignedBy(ring.note ?? '', member.root) || !isLogged(ring),
  )
}

const orRecover = '. If no backup has it, run gridnode billing ledger recover'

function hasKey({ directory }: Ring, publicKey: string): boolean {
  return isKey(join(directory, 'statement.key'), publicKey)
}

function isKey(path: string, publicKey: string): boolean {
  const text = mayAccess(path, 'read') ? readFileSync(path, 'latin1') : ''
  const seed = fromHex(text.replace(/\r?\n$/, ''))
  return seed?.length === 32 && toHex(keyPairFromSeed(seed).publicKey) === publicKey
}

function isSignedBy(text: string, publicKey: string): boolean {
  const note = parseNote(text, { bytesMax: text.length * 4 })
  const name = note.ok && note.value.signatures[0]?.name
  return !!name && verifyNote(note.value, { name, publicKey: fromHex(publicKey)! })
}
