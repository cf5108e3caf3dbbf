// Stores which local files are early copies: versions from a task that is still running. The rules
// are in cli/results/early/README.md.
//
// Invariants: a task's state lists a change before that change is made. Only the holder of the lock
// on the user's files writes it.

import {
  closeSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readSync,
  rmSync,
  type Stats,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { openUntimedSync } from '../../../node/packing/untimed-reads.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { divUp } from '../../../protocol/base/units.ts'
import { confirmLocks } from '../../base/lock-file.ts'
import { replaceThrough, revalidate } from '../../base/shared-files.ts'
import { stateDirectory } from '../../base/state-directory.ts'
import type { Terminal } from '../../base/terminal.ts'
import { attempt } from '../local-paths.ts'
import { digestOf, isMissingFile } from './file-hashes.ts'

export interface Version {
  readonly sizeBytes: number
  readonly digest: string
}

/** A path of the task's tree, and its local path. */
interface Located {
  readonly path: string
  readonly location: string
}

export interface EarlyFile extends Located {
  readonly mode: number
  /** Absent until the first write is known to be complete. */
  readonly written?: Version
  /** A write that may be incomplete: a new version, or bytes in base64 that are appended. */
  readonly pending?: Version | { readonly tail: string }
}

export interface EarlyKey {
  readonly job: string
  readonly task: number
  /** The copies are in the job's provisional directory, and not under their final names. */
  readonly isProvisional?: boolean
}

export interface EarlyState extends EarlyKey {
  /** Identifies the run of the task. */
  readonly tranche: string
  readonly files: readonly EarlyFile[]
  /** The directories that exist only for early copies, parents first. */
  readonly directories: readonly (Located & { readonly mode: number })[]
  /** Messages that are reported with the task's outcome. */
  readonly notes: readonly string[]
}

export interface Examined {
  /** The entry without its pending write. */
  readonly file: EarlyFile
  readonly state: 'intact' | 'missing' | 'edited'
  readonly status?: Stats
  /** Of a long file, only the start. */
  readonly content: Buffer
}

export const earlyBytesMax = 32 * 2 ** 20

export function versionOfBytes(bytes: Uint8Array): Version {
  const { chunkBytes } = limits
  const chunks = Array.from({ length: divUp(bytes.length, chunkBytes) }, (_, at) =>
    sha256Hex(bytes.subarray(at * chunkBytes, (at + 1) * chunkBytes)),
  )
  return { sizeBytes: bytes.length, digest: digestOf(chunks) }
}

/** Reads up to `sizeBytes` of a file, and no more than an early copy can have. */
function readStart(path: string, sizeBytes: number): Buffer {
  const bytes = Buffer.allocUnsafe(Math.min(sizeBytes, earlyBytesMax))
  const descriptor = openUntimedSync(path)
  try {
    let length = 0
    for (let read = 1; read > 0 && length < bytes.length; length += read) {
      read = readSync(descriptor, bytes, length, bytes.length - length, length)
    }
    return bytes.subarray(0, length)
  } finally {
    closeSync(descriptor)
  }
}

export function readEarlyStates(terminal: Environment, isProvisional = false): EarlyState[] {
  const directory = directoryOf(terminal, isProvisional)
  revalidate([directory])
  return (attempt(() => readdirSync(directory)) ?? [])
    .filter((name) => !name.endsWith('.part'))
    .flatMap((name) => readState(join(directory, name)) ?? [])
}

export function readEarlyState(terminal: Environment, key: EarlyKey): EarlyState | undefined {
  revalidate([pathOf(terminal, key)])
  return readState(pathOf(terminal, key))
}

export function writeEarlyState(terminal: Environment, state: EarlyState): EarlyState {
  const path = pathOf(terminal, state)
  confirmLocks()
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 })
  replaceThrough({ path, part: `${path}.part` }, JSON.stringify(state))
  return state
}

export function removeEarlyState(terminal: Environment, key: EarlyKey): void {
  rmSync(pathOf(terminal, key), { force: true })
}

/** Compares a local file with what was written to it, also by an interrupted write. */
export function examine({ pending, ...known }: EarlyFile): Examined {
  revalidate([known.location])
  const status = attempt(() => lstatSync(known.location))
  if (!status) return { file: known, state: 'missing', content: Buffer.alloc(0) }
  const content = status.isFile() ? readStart(known.location, status.size) : Buffer.alloc(0)
  const startsWith = (one: Version): boolean =>
    versionOfBytes(content.subarray(0, one.sizeBytes)).digest === one.digest
  const equals = (one: Version | undefined): boolean =>
    status.isFile() && status.size === one?.sizeBytes && startsWith(one)
  let { written } = known
  if (pending && 'tail' in pending) {
    const [tail, start] = [Buffer.from(pending.tail, 'base64'), written!.sizeBytes]
    const end = tail.findIndex((byte, at) => byte !== content[start + at])
    if (startsWith(written!)) {
      written = versionOfBytes(content.subarray(0, start + (end < 0 ? tail.length : end)))
    }
  } else if (pending && !equals(written) && startsWith(pending)) written = pending
  const file = { ...known, ...(written && { written }) }
  return { file, state: equals(written) ? 'intact' : 'edited', status, content }
}

/** Returns the directories that exist only for early copies. */
export function earlyDirectories(terminal: Environment): ReadonlySet<string> {
  const all = readEarlyStates(terminal).flatMap(({ directories }) => directories)
  return new Set(all.map(({ location }) => location))
}

type Environment = Pick<Terminal, 'env'>

/** A submission reads only the copies under final names. */
function directoryOf(terminal: Environment, isProvisional: boolean): string {
  return join(stateDirectory(terminal), isProvisional ? 'provisional' : 'early')
}

function pathOf(terminal: Environment, { job, task, isProvisional = false }: EarlyKey): string {
  return join(directoryOf(terminal, isProvisional), `${job}-${task}`)
}

function readState(path: string): EarlyState | undefined {
  try {
    return JSON.parse(readFileSync(path, 'utf8')) as EarlyState
  } catch (error) {
    // A corrupt state must not block the results of all jobs. Its copies then count as local edits.
    if (isMissingFile(error) || error instanceof SyntaxError) return undefined
    throw error
  }
}
