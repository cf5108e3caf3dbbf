// Reads the local process table from /proc (proc(5)). A process is identified by its ID and its
// start time in clock ticks since boot, so that a reused ID is never mistaken for it.

import { closeSync, openSync, readdirSync, readFileSync, readSync, statSync } from 'node:fs'
import { uptime } from 'node:os'

export interface ProcessInfo {
  readonly pid: number
  readonly parent: number
  readonly session: number
  /** Start time, in clock ticks since boot. */
  readonly born: number
  readonly residentBytes: number
  /** Includes the children that the process has waited for. */
  readonly cpuMs: number
}

/** Linux page size on the supported platforms (x86-64, and arm64 as distributions configure it). */
const pageBytes = 4096
const tickMs = 10

/** Returns the age of a process, regardless of the system clock. */
export function ageMs(born: number): number {
  return Math.round(uptime() * 1_000) - born * tickMs
}
/** Reused, because `readFileSync` allocates 64 KiB for every file in /proc. */
const statBuffer = Buffer.alloc(2_048)

/** Returns the process `pid`, or undefined if it does not exist or is a zombie. */
export function readProcess(pid: number): ProcessInfo | undefined {
  let text: string
  try {
    const file = openSync(`/proc/${pid}/stat`, 'r')
    try {
      text = statBuffer.toString('latin1', 0, readSync(file, statBuffer))
    } finally {
      closeSync(file)
    }
  } catch {
    return undefined
  }
  // The command name is in parentheses and may contain any character, so count fields from the last
  // closing parenthesis.
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ', 22)
  if (fields[0] === 'Z' || fields[0] === 'X') return undefined
  return {
    pid,
    parent: Number(fields[1]),
    session: Number(fields[3]),
    born: Number(fields[19]),
    residentBytes: Number(fields[21]) * pageBytes,
    cpuMs: fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks), 0) * tickMs,
  }
}

export function isAlive(pid: number, born: number): boolean {
  return readProcess(pid)?.born === born
}

/** Returns all processes of `sessions`, grouped by session. */
export function readSessions(sessions: ReadonlySet<number>): Map<number, ProcessInfo[]> {
  const found = new Map<number, ProcessInfo[]>()
  for (const pid of processIds()) {
    const info = readProcess(pid)
    if (!info || !sessions.has(info.session)) continue
    const members = found.get(info.session)
    if (members) members.push(info)
    else found.set(info.session, [info])
  }
  return found
}

/**
 * Returns the last child of `root` and its descendants, including those in their own sessions. The
 * oldest comes first, so that a script gets a signal before its child dies of it [HOST-20].
 */
export function readDescendants(root: number): number[] {
  return descendantsIn(readProcesses())(root)
    .toSorted((a, b) => a.born - b.born || a.pid - b.pid)
    .map(({ pid }) => pid)
}

export function readProcesses(): ProcessInfo[] {
  return processIds().flatMap((pid) => readProcess(pid) ?? [])
}

/** Indexes a process table for repeated queries like that of `readDescendants`. */
export function descendantsIn(all: readonly ProcessInfo[]): (root: number) => ProcessInfo[] {
  const children = Map.groupBy(all, ({ parent }) => parent)
  const sessions = Map.groupBy(all, ({ session }) => session)
  return (root) => {
    // An orphaned process still has its session ID.
    const left = [...(children.get(root) ?? []), ...sinceLastChild(root, sessions.get(root) ?? [])]
    const found = new Set<ProcessInfo>()
    for (let one = left.pop(); one !== undefined; one = left.pop()) {
      if (found.has(one)) continue
      found.add(one)
      left.push(...(children.get(one.pid) ?? []))
    }
    return [...found]
  }
}

/** Returns the members of a session that are no older than the last child of its leader. */
export function sinceLastChild(leader: number, members: readonly ProcessInfo[]): ProcessInfo[] {
  const children = members.filter(({ parent }) => parent === leader)
  const childStart = Math.max(0, ...children.map(({ born }) => born))
  return members.filter(({ pid, born }) => pid !== leader && born >= childStart)
}

/**
 * Returns the total memory of these processes, counting shared pages once. This is slower than
 * summing `residentBytes`, which counts them once per process.
 */
export function proportionalBytes(processes: readonly ProcessInfo[]): number {
  let bytes = 0
  for (const { pid, residentBytes } of processes) {
    const rollup = readKernelFile(`/proc/${pid}/smaps_rollup`)
    // The process has exited and uses no memory.
    if (rollup === undefined) continue
    bytes += Number(/^Pss:\s+(\d+) kB/m.exec(rollup)?.[1] ?? residentBytes / 1024) * 1024
  }
  return bytes
}

/** Returns a process that has this file open, if any. */
export function findByOpenFile(path: string): ProcessInfo | undefined {
  const target = statSync(path, { throwIfNoEntry: false })
  for (const pid of target ? processIds() : []) {
    try {
      for (const handle of readdirSync(`/proc/${pid}/fd`)) {
        const open = statSync(`/proc/${pid}/fd/${handle}`, { throwIfNoEntry: false })
        if (open?.ino === target?.ino && open?.dev === target?.dev) return readProcess(pid)
      }
    } catch {
      // The process has exited or belongs to another user.
    }
  }
  return undefined
}

/**
 * Kills the remaining processes of a session whose leader has exited. The kernel does not reuse the
 * session ID while the session has members. Processes older than `leaderBorn` are skipped.
 */
export function killSession(session: number, leaderBorn: number): void {
  if (readProcess(session)) return
  for (const { pid, born } of readSessions(new Set([session])).get(session) ?? []) {
    if (born >= leaderBorn) sendSignal(pid, 'SIGKILL')
  }
}

/** Sends a signal. Returns false if the process does not exist. */
export function sendSignal(pid: number, signal: NodeJS.Signals): boolean {
  try {
    process.kill(pid, signal)
    return true
  } catch {
    return false
  }
}

/** Reads a file of /proc or of a cgroup. Returns undefined if its process or cgroup is gone. */
export function readKernelFile(path: string): string | undefined {
  try {
    return readFileSync(path, 'latin1')
  } catch {
    return undefined
  }
}

export function commandOf(pid: number): string {
  return readKernelFile(`/proc/${pid}/cmdline`) ?? ''
}

/** Returns the boot ID, which changes on every reboot (random(4)). */
export function bootId(): string {
  return readFileSync('/proc/sys/kernel/random/boot_id', 'latin1').trim()
}

function processIds(): number[] {
  return readdirSync('/proc')
    .filter((name) => /^[0-9]+$/.test(name))
    .map(Number)
}
