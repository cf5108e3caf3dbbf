// Reads who leads a site and who is its standby, and writes the file `standby`. The results may be
// stale, so they are for display only and never decide who may write.

import { readdirSync, readFileSync } from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { codeOf } from '../../system/failure.ts'
import { replaceFile } from '../../system/files.ts'
import {
  formatToken,
  free,
  holderProcess,
  leaderDirectory,
  machineLabel,
  newestToken,
  type TokenName,
} from './token-name.ts'

export const standbyName = 'standby'

export interface StandbyStatus {
  readonly machine: string
  readonly version: string
  /** Increases with each write of one process, so that readers need no common clock. */
  readonly counter: number
  readonly pid: number
  /** Identifies the config that a takeover would apply. */
  readonly configDigest?: string
}

/** Returns undefined if there is no token, or if this account may not list it. */
export function readLeader(directory: string): TokenName | undefined {
  try {
    return newestToken(readdirSync(join(directory, leaderDirectory)))
  } catch (error) {
    if (['ENOENT', 'ENOTDIR', 'EACCES'].includes(codeOf(error))) return undefined
    throw error
  }
}

/** Describes the token for a command. Returns undefined like `readLeader`. */
export function describeLeader(directory: string):
  | {
      /** Changes at least once a second while the holder runs. */
      readonly name: string
      readonly isFree: boolean
      /** The holder's machine, unless it is this one. */
      readonly otherMachine: string | undefined
    }
  | undefined {
  const token = readLeader(directory)
  if (!token) return undefined
  const [{ machine }, isFree] = [holderProcess(token.holder), token.holder === free]
  const isOther = !isFree && machine !== machineLabel(hostname())
  return { name: formatToken(token), isFree, otherMachine: isOther ? machine : undefined }
}

/** Returns undefined if the file is missing, unreadable or malformed. */
export function readStandby(directory: string): StandbyStatus | undefined {
  try {
    const text = readFileSync(join(directory, standbyName), 'utf8')
    const { machine, version, counter, pid, configDigest } = JSON.parse(text) as Record<
      string,
      unknown
    >
    if (typeof machine !== 'string' || typeof version !== 'string') return undefined
    if (typeof counter !== 'number' || typeof pid !== 'number') return undefined
    return {
      machine,
      version,
      counter,
      pid,
      ...(typeof configDigest === 'string' && { configDigest }),
    }
  } catch {
    return undefined
  }
}

export function writeStandby(directory: string, status: StandbyStatus): void {
  replaceFile(join(directory, standbyName), `${JSON.stringify(status)}\n`, 0o600)
}
