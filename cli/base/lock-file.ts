// Excludes the user's other commands, also those on other login nodes and in containers.
//
// A lock is a directory with one entry, which names its holder. It is acquired by renaming such a
// directory into place, renewed by renaming the entry, and broken by removing the entry. The file
// server decides each of these, so an outdated listing cannot break a lock that was renewed.
//
// Invariants: a lock is broken only if its holder is known to be dead, or if a waiter has seen no
// renewal for a whole lease; no two clocks are compared. A process that has lost a lock exits
// without any cleanup, because its temporary files now belong to the new holder.

import {
  existsSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmdirSync,
  rmSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { codeOf } from '../../node/system/failure.ts'
import { exitCodes } from './failure.ts'
import { holderName, livenessOf, type Liveness } from './lock-holder.ts'
import { uniqueSuffix } from './shared-files.ts'
import type { Terminal } from './terminal.ts'

export type Release = () => void

export interface Holder {
  /** The file whose removal breaks the lock. */
  readonly path: string
  /** Changes with every renewal. */
  readonly version: string
  readonly liveness: Liveness
}

const pollMs = 40
const renewMs = 2_000
const leaseMs = 30_000
const takenCodes = new Set(['ENOTEMPTY', 'EEXIST', 'ESTALE'])

/** For each lock of this process, the function that renews it if that is due. */
const renewals = new Set<() => void>()

/**
 * Returns undefined if a running process still holds the lock after `waitMs`. It can take a lease
 * to establish whether the holder runs.
 *
 * @param isAdvisory the lock only avoids duplicate work, so its holder continues after losing it
 */
export async function lock(
  path: string,
  terminal: Pick<Terminal, 'nowEpochMs' | 'sleep'>,
  waitMs: number,
  { isAdvisory } = { isAdvisory: false },
): Promise<Release | undefined> {
  const startEpochMs = terminal.nowEpochMs()
  let [seen, silentMs] = ['', 0]
  for (;;) {
    const holder = holderOf(path)
    const release = holder ? undefined : acquire(path, isAdvisory)
    if (release) return release
    const version = holder?.version ?? uniqueSuffix()
    const isActive = holder?.liveness === 'alive' || (seen !== '' && version !== seen)
    // Polls are counted, so that a stall of this process or of the file server expires no lease.
    silentMs = isActive ? 0 : silentMs + pollMs
    seen = version
    const isExpired = silentMs > leaseMs
    if (holder && (holder.liveness === 'dead' || isExpired) && breakLock(holder)) continue
    const isLate = Math.abs(terminal.nowEpochMs() - startEpochMs) >= waitMs
    if (isLate && (isActive || isExpired)) return undefined
    await terminal.sleep(pollMs)
  }
}

/** Returns whether the lock has a holder that is not known to be dead. */
export function isLocked(path: string): boolean {
  return (holderOf(path)?.liveness ?? 'dead') !== 'dead'
}

/**
 * Exits if this process has lost a lock while it was stopped. Call it directly before each change
 * that a lock protects, and in long synchronous loops. Most calls only read the clock.
 */
export function confirmLocks(): void {
  for (const renew of renewals) renew()
}

function acquire(path: string, isAdvisory: boolean): Release | undefined {
  const suffix = uniqueSuffix()
  const name = `${holderName()}-${suffix}`
  const part = join(dirname(path), `part-${suffix}`)
  const elapsedMs = startStopwatch()
  try {
    mkdirSync(part, { mode: 0o700 })
    writeFileSync(join(part, `${name}-0`), '')
    rename({ from: part, to: path, proof: join(path, `${name}-0`) })
  } catch (error) {
    rmSync(part, { recursive: true, force: true })
    if (takenCodes.has(codeOf(error))) return undefined
    throw error
  }
  return hold(join(path, name), elapsedMs, isAdvisory)
}

function hold(entry: string, sinceAcquiredMs: () => number, isAdvisory: boolean): Release {
  let [count, elapsedMs] = [0, sinceAcquiredMs]
  const renew = (): void => {
    if (elapsedMs() < renewMs / 2) return
    const [next, to] = [startStopwatch(), `${entry}-${count + 1}`]
    try {
      rename({ from: `${entry}-${count}`, to, proof: to })
    } catch (error) {
      if (isAdvisory || !isMissing(error)) throw error
      process.stderr.write(
        `gridnode: lost the lock ${dirname(entry)} while suspended; repeat the command\n`,
      )
      process.exit(exitCodes.failed)
    }
    ;[count, elapsedMs] = [count + 1, next]
  }
  // If renewals fail, `confirmLocks` throws their error.
  const timer = setInterval(() => attempt(renew), renewMs).unref()
  if (!isAdvisory) renewals.add(renew)
  return () => {
    clearInterval(timer)
    renewals.delete(renew)
    attempt(() => unlinkSync(`${entry}-${count}`))
    // This fails if the next holder has already replaced the directory.
    attempt(() => rmdirSync(dirname(entry)))
  }
}

export function holderOf(path: string): Holder | undefined {
  try {
    const [name] = readdirSync(path)
    if (name === undefined) return undefined
    return { path: join(path, name), version: name, liveness: livenessOf(name) }
  } catch (error) {
    if (isMissing(error)) return undefined
    throw error
  }
}

/** Returns false if the lock was renewed, released or broken in the meantime. */
function breakLock({ path }: Holder): boolean {
  try {
    unlinkSync(path)
    return true
  } catch (error) {
    if (isMissing(error)) return false
    throw error
  }
}

/** A retransmitted NFS request can report an error although it has succeeded. */
function rename({ from, to, proof }: Record<'from' | 'to' | 'proof', string>): void {
  try {
    renameSync(from, to)
  } catch (error) {
    if (!existsSync(proof)) throw error
  }
}

/** The monotonic clock stops while the machine sleeps, and the wall clock can be set back. */
function startStopwatch(): () => number {
  const [epochMs, uptime] = [Date.now(), process.uptime()]
  return () => Math.max(Date.now() - epochMs, (process.uptime() - uptime) * 1_000)
}

function isMissing(error: unknown): boolean {
  return codeOf(error) === 'ENOENT' || codeOf(error) === 'ESTALE'
}

function attempt<Result>(work: () => Result): Result | undefined {
  try {
    return work()
  } catch {
    return undefined
  }
}
