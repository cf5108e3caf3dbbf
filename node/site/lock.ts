// Locks a data directory so that only one process uses it. The lock is a directory, `node.lock`, of
// sequentially numbered files. The highest-numbered file identifies the holder, and is valid only
// while that process is alive.
//
// A stale lock is taken over by creating the next number, which the file system lets only one
// process do. A release empties the highest file but never removes it. The numbers therefore never
// decrease, a process with an outdated listing cannot take a lower one, there are never two
// holders, and kill -9 needs no cleanup. A process is identified by its pid, start time and boot
// id, so that a reused pid is not mistaken for the holder. A process on another machine or in
// another container is not visible; it touches its file periodically, and its lock is valid while
// the file is fresh.

import {
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { toHex } from '../../protocol/base/crypto.ts'
import { isoTime } from '../../protocol/base/months.ts'
import { readProcess } from '../scheduler/processes/process-table.ts'
import { clock } from '../system/clock.ts'
import { entropy } from '../system/entropy.ts'
import { codeOf, messageOf, Problem } from '../system/failure.ts'
import { createFile, replaceFile } from '../system/files.ts'
import { bootId, machineName } from '../system/machine-identity.ts'
import { writeAll } from '../system/write-all.ts'

export interface Lock {
  /** Idempotent. */
  release(): void
}

/** A holder on another machine is considered dead if it has not touched its file for this long. */
const staleMs = 180_000
const touchMs = 20_000

interface Holder {
  readonly pid: number
  /** Process start time in clock ticks since boot; empty if unknown. */
  readonly startTicks: string
  readonly bootId: string
  readonly machine: string
  readonly sinceEpochMs: number
}

export const lockName = 'node.lock'
const attemptsMax = 100

/** @throws Problem `locked`, which names the running process, or `system` */
export function acquireLock(directory: string): Lock {
  const lockDirectory = join(directory, lockName)
  try {
    mkdirSync(lockDirectory, { mode: 0o700, recursive: true })
    return acquire(directory, lockDirectory)
  } catch (cause) {
    if (cause instanceof Problem) throw cause
    throw new Problem('system', `cannot lock ${directory}: ${messageOf(cause)}`, cause)
  }
}

/** Returns whether a live process on this machine holds the lock. */
export function isLocked(directory: string): boolean {
  return lockHolder(directory)?.pid !== undefined
}

/** Returns the live holder of the lock: its pid if it is visible here, or else its machine. */
export function lockHolder(
  directory: string,
): { readonly pid?: number; readonly otherMachine?: string } | undefined {
  try {
    const lockDirectory = join(directory, lockName)
    const highest = numbers(lockDirectory).at(-1) ?? 0
    const holder = readHolder(join(lockDirectory, String(highest)))
    if (holder && isAlive(holder)) return { pid: holder.pid }
    if (!holder || !isElsewhere(holder) || !isFresh(lockDirectory, highest)) return undefined
    return { otherMachine: holder.machine.split(' ')[0] ?? '' }
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return undefined
    throw error
  }
}

function acquire(directory: string, lockDirectory: string): Lock {
  const own: Holder = { ...currentProcess(), sinceEpochMs: clock.now() }
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const highest = numbers(lockDirectory).at(-1) ?? 0
    const holder = highest > 0 ? readHolder(join(lockDirectory, String(highest))) : undefined
    if (holder && isAlive(holder)) throw heldBy(directory, holder)
    if (holder && isElsewhere(holder) && isFresh(lockDirectory, highest))
      throw heldAt(directory, holder)
    const mine = highest + 1
    const path = join(lockDirectory, String(mine))
    if (!create(path, own)) continue
    // Another process may have passed this number and removed the lower ones since the listing.
    const now = numbers(lockDirectory)
    if (now.at(-1) !== mine) {
      rmSync(path, { force: true })
      continue
    }
    for (const number of now) {
      if (number < mine) rmSync(join(lockDirectory, String(number)), { force: true })
    }
    const touching = clock.every(touchMs, () => touch(path))
    return {
      release() {
        touching.stop()
        release(path)
      },
    }
  }
  throw new Problem(
    'locked',
    `too many processes are starting on ${directory} concurrently; try again`,
  )
}

function release(path: string): void {
  try {
    replaceFile(path, '{}\n', 0o600)
  } catch (error) {
    // This needs no space, and an empty file has no holder.
    if (['ENOSPC', 'EDQUOT'].includes(codeOf(error))) return truncateSync(path)
    // The data directory was removed, so there is no lock left to release.
    if (codeOf(error) !== 'ENOENT') throw error
  }
}

function heldBy(directory: string, { pid, sinceEpochMs }: Holder): Problem {
  return new Problem(
    'locked',
    `a daemon is already running on ${directory}: process ${pid}, since ` +
      `${isoTime(sinceEpochMs)}. Use it, stop it with 'gridnode stop', or start with another ` +
      '--dir.',
  )
}

function heldAt(directory: string, { machine, sinceEpochMs }: Holder): Problem {
  const name = machine.split(' ')[0] ?? ''
  return new Problem(
    'locked',
    `a daemon is already running on ${directory}, on machine ${name} or in a container there, ` +
      `since ${isoTime(sinceEpochMs)}. Stop it first. If it is no longer running, try again in ` +
      `${staleMs / 60_000} minutes.`,
  )
}

/** Returns whether the holder is on another machine or in another pid namespace. */
function isElsewhere({ machine, bootId: boot }: Holder): boolean {
  const here = bootId()
  return machine !== machineName() || (boot !== here && boot.split(' ')[0] === here.split(' ')[0])
}

/** Compares with the file system's clock, which is common to all machines that share it. */
function isFresh(lockDirectory: string, number: number): boolean {
  const probe = join(lockDirectory, `.now-${process.pid}-${toHex(entropy.randomBytes(6))}`)
  try {
    writeFileSync(probe, '', { mode: 0o600 })
    return statSync(probe).mtimeMs - statSync(join(lockDirectory, String(number))).mtimeMs < staleMs
  } catch (error) {
    // The lock was released and its file removed.
    if (codeOf(error) === 'ENOENT') return false
    throw error
  } finally {
    rmSync(probe, { force: true })
  }
}

function touch(path: string): void {
  // Rewriting the file uses the file system's clock; utimes would use the local one.
  void open(path, 'r+')
    .then(async (handle) => {
      await using file = handle
      await writeAll(file, await file.readFile(), 0)
    })
    .catch(() => undefined)
}

function create(path: string, holder: Holder): boolean {
  try {
    createFile(path, `${JSON.stringify(holder)}\n`, 0o600)
    return true
  } catch (error) {
    if (codeOf(error) === 'EEXIST') return false
    throw error
  }
}

function numbers(lockDirectory: string): number[] {
  const found = readdirSync(lockDirectory)
    .filter((name) => /^[1-9][0-9]{0,14}$/.test(name))
    .map(Number)
  return found.sort((left, right) => left - right)
}

/** Returns undefined for a lock that was released, removed, or torn by a power failure. */
function readHolder(path: string): Holder | undefined {
  try {
    const fields = JSON.parse(readFileSync(path, 'utf8')) as Record<string, unknown>
    const { pid, startTicks, bootId, machine, sinceEpochMs } = fields
    if (!Number.isSafeInteger(pid) || Number(pid) < 1) return undefined
    return {
      pid: Number(pid),
      startTicks: String(startTicks),
      bootId: String(bootId),
      machine: String(machine),
      sinceEpochMs: Number.isFinite(sinceEpochMs) ? Number(sinceEpochMs) : 0,
    }
  } catch (error) {
    if (codeOf(error) === 'ENOENT' || error instanceof SyntaxError) return undefined
    throw error
  }
}

function isAlive(holder: Holder): boolean {
  const here = currentProcess()
  if (holder.bootId !== here.bootId) return false
  if (holder.startTicks !== '') return startTicksOf(holder.pid) === holder.startTicks
  try {
    process.kill(holder.pid, 0)
    return true
  } catch (error) {
    return codeOf(error) === 'EPERM'
  }
}

function currentProcess(): Omit<Holder, 'sinceEpochMs'> {
  const startTicks = startTicksOf(process.pid)
  return { pid: process.pid, startTicks, bootId: bootId(), machine: machineName() }
}

/** Returns '' if the process does not exist or /proc is unavailable. */
function startTicksOf(pid: number): string {
  return String(readProcess(pid)?.born ?? '')
}
