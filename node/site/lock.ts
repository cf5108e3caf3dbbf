// Locks a data directory, so that only one process uses it. The lock is a directory, `node.lock`,
// with files of rising numbers. The file with the highest number names the holder, and counts only
// while that process lives.
//
// A stale lock is taken over by making the next number, which the file system grants to one process
// only. The highest number is never removed, a release only empties it: so the numbers never fall,
// whoever looked long ago cannot slip in below, there is no moment at which two hold it, and a kill
// -9 needs no cleanup. A process is known by its number together with the time it was started and
// the boot it belongs to, so that a number used again is not mistaken for the holder. A process on
// another machine, or in another container, cannot be seen. Its holder touches its file while it
// lives, and counts as long as the file is fresh.

import {
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { open } from 'node:fs/promises'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { toHex } from '../../protocol/base/crypto.ts'
import { isoTime } from '../../protocol/base/iso-time.ts'
import { readProcess } from '../scheduler/processes/process-table.ts'
import { clock } from '../system/clock.ts'
import { entropy } from '../system/entropy.ts'
import { codeOf, messageOf, Problem } from '../system/failure.ts'
import { createFile, replaceFile } from '../system/files.ts'

export interface Lock {
  /** Idempotent. */
  release(): void
}

/** A holder on another machine is gone when it has not touched its file for so long. */
const staleMs = 180_000
const touchMs = 20_000

interface Holder {
  readonly pid: number
  /** Clock ticks since the boot at which the process was started; empty where that is unknown. */
  readonly startTicks: string
  readonly bootId: string
  /** Empty in a lock of version 1, which did not say it. */
  readonly machine: string
  readonly sinceEpochMs: number
}

export const lockName = 'node.lock'
const attemptsMax = 100

/** @throws Problem `locked`, naming the process that runs here; `system` */
export function acquireLock(directory: string): Lock {
  const folder = join(directory, lockName)
  try {
    mkdirSync(folder, { mode: 0o700, recursive: true })
    return acquire(directory, folder)
  } catch (cause) {
    if (cause instanceof Problem) throw cause
    throw new Problem('system', `cannot lock ${directory}: ${messageOf(cause)}`, cause)
  }
}

/** Whether a process that lives holds the lock. */
export function isLocked(directory: string): boolean {
  try {
    const folder = join(directory, lockName)
    const holder = readHolder(join(folder, String(numbers(folder).at(-1) ?? 0)))
    return holder !== undefined && isAlive(holder)
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return false
    throw error
  }
}

function acquire(directory: string, folder: string): Lock {
  const own: Holder = { ...ourselves(), sinceEpochMs: clock.now() }
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const highest = numbers(folder).at(-1) ?? 0
    const holder = highest > 0 ? readHolder(join(folder, String(highest))) : undefined
    if (holder && isAlive(holder)) throw heldBy(directory, holder)
    if (holder && isElsewhere(holder) && isFresh(folder, highest)) throw heldAt(directory, holder)
    const mine = highest + 1
    const path = join(folder, String(mine))
    if (!create(path, own)) continue
    // Another process may have looked before us, passed our number and removed the lower ones.
    const now = numbers(folder)
    if (now.at(-1) !== mine) {
      rmSync(path, { force: true })
      continue
    }
    for (const number of now) {
      if (number < mine) rmSync(join(folder, String(number)), { force: true })
    }
    const touching = clock.every(touchMs, () => touch(path))
    return {
      release() {
        touching.stop()
        release(path)
      },
    }
  }
  throw new Problem('locked', `too many processes start on ${directory} at once; try again`)
}

function release(path: string): void {
  try {
    replaceFile(path, '{}\n', 0o600)
  } catch (error) {
    // The data directory was removed under us; then there is nothing left to lock.
    if (codeOf(error) !== 'ENOENT') throw error
  }
}

function heldBy(directory: string, { pid, sinceEpochMs }: Holder): Problem {
  return new Problem(
    'locked',
    `a node runs on ${directory} already: process ${pid}, since ${isoTime(sinceEpochMs)}. ` +
      `Use it, or stop it first (kill ${pid}), or start with another --dir.`,
  )
}

function heldAt(directory: string, { machine, sinceEpochMs }: Holder): Problem {
  const name = machine.split(' ')[0] ?? ''
  return new Problem(
    'locked',
    `a node runs on ${directory} already, on the machine ${name} or in a container there, since ` +
      `${isoTime(sinceEpochMs)}. Stop it first. If it is gone, try again in ${staleMs / 60_000} ` +
      'minutes.',
  )
}

/** On another machine, or on this one where its number means nothing to us. */
function isElsewhere({ machine, bootId: boot }: Holder): boolean {
  if (machine === '') return false
  const here = bootId()
  return machine !== machineName() || (boot !== here && boot.split(' ')[0] === here.split(' ')[0])
}

/** By the clock of the disk, to which all who share it write. */
function isFresh(folder: string, number: number): boolean {
  const probe = join(folder, `.now-${process.pid}-${toHex(entropy.randomBytes(6))}`)
  try {
    writeFileSync(probe, '', { mode: 0o600 })
    return statSync(probe).mtimeMs - statSync(join(folder, String(number))).mtimeMs < staleMs
  } catch (error) {
    // Released and gone.
    if (codeOf(error) === 'ENOENT') return false
    throw error
  } finally {
    rmSync(probe, { force: true })
  }
}

function touch(path: string): void {
  // By the clock of the disk: times that we gave would be of our own.
  void open(path, 'r+')
    .then(async (file) => {
      try {
        const bytes = await file.readFile()
        await file.write(bytes, 0, bytes.length, 0)
      } finally {
        await file.close()
      }
    })
    .catch(() => undefined)
}

/** The name that people know, and what tells machines of one name apart. */
function machineName(): string {
  try {
    return `${hostname()} ${readFileSync('/etc/machine-id', 'utf8').trim()}`
  } catch {
    return hostname()
  }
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

function numbers(folder: string): number[] {
  const found = readdirSync(folder)
    .filter((name) => /^[1-9][0-9]{0,14}$/.test(name))
    .map(Number)
  return found.sort((left, right) => left - right)
}

/** Undefined for a lock that was released, is gone, or was torn by a power failure. */
function readHolder(path: string): Holder | undefined {
  try {
    const said = JSON.parse(readFileSync(path, 'utf8')) as Record<string, unknown>
    const { pid, startTicks, bootId, machine = '', sinceEpochMs } = said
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
  const here = ourselves()
  if (holder.bootId !== here.bootId) return false
  if (holder.startTicks !== '') return startTicksOf(holder.pid) === holder.startTicks
  try {
    process.kill(holder.pid, 0)
    return true
  } catch (error) {
    return codeOf(error) === 'EPERM'
  }
}

function ourselves(): Omit<Holder, 'sinceEpochMs'> {
  const startTicks = startTicksOf(process.pid)
  return { pid: process.pid, startTicks, bootId: bootId(), machine: machineName() }
}

/** Empty when there is no such process, or no /proc to find it in. */
function startTicksOf(pid: number): string {
  return String(readProcess(pid)?.born ?? '')
}

/** The boot and, as numbers of processes mean nothing outside it, the process namespace. */
function bootId(): string {
  try {
    const boot = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()
    return `${boot} ${readlinkSync('/proc/self/ns/pid')}`
  } catch {
    return ''
  }
}
