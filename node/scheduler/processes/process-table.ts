// Reads the processes of this machine from Linux' /proc (proc(5)). A process is identified by its
// id and its start time in clock ticks after boot, so that a reused id is never taken for it.

import { readdirSync, readFileSync, statSync } from 'node:fs'

export interface ProcessInfo {
  readonly pid: number
  readonly parent: number
  readonly session: number
  /** Start time, in ticks after boot. */
  readonly born: number
  readonly residentBytes: number
}

/** Linux' page size on the platforms we run on (x86-64; arm64 as distributions configure it). */
const pageBytes = 4096

/**
 * The process `pid`; undefined when there is none, or when it has ended and only waits to be
 * reaped.
 */
export function readProcess(pid: number): ProcessInfo | undefined {
  let text: string
  try {
    text = readFileSync(`/proc/${pid}/stat`, 'latin1')
  } catch {
    return undefined
  }
  // The command's name is in parentheses and may contain anything, so the fields are counted after
  // the last one.
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ')
  if (fields[0] === 'Z' || fields[0] === 'X') return undefined
  return {
    pid,
    parent: Number(fields[1]),
    session: Number(fields[3]),
    born: Number(fields[19]),
    residentBytes: Number(fields[21]) * pageBytes,
  }
}

export function isAlive(pid: number, born: number): boolean {
  return readProcess(pid)?.born === born
}

/** All processes of `sessions`, by session. */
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

/** The last child of `root` and its descendants, also those in sessions of their own. */
export function readDescendants(root: number): number[] {
  const all = processIds().flatMap((pid) => readProcess(pid) ?? [])
  const children = Map.groupBy(all, ({ parent }) => parent)
  // A process that has lost its parent still has its session.
  const left = [
    root,
    ...sinceLastChild(
      root,
      all.filter(({ session }) => session === root),
    ).map(({ pid }) => pid),
  ]
  const found = new Set<number>()
  for (let pid = left.pop(); pid !== undefined; pid = left.pop()) {
    if (found.has(pid)) continue
    found.add(pid)
    left.push(...(children.get(pid) ?? []).map((child) => child.pid))
  }
  found.delete(root)
  return [...found]
}

/** The members of a session that are no older than the last child of its leader. */
export function sinceLastChild(leader: number, members: readonly ProcessInfo[]): ProcessInfo[] {
  const children = members.filter(({ parent }) => parent === leader)
  const begun = Math.max(0, ...children.map(({ born }) => born))
  return members.filter(({ pid, born }) => pid !== leader && born >= begun)
}

/**
 * The memory of these processes together, with shared pages counted once. This is slower than the
 * sum of `residentBytes`, which counts them for each process.
 */
export function proportionalBytes(processes: readonly ProcessInfo[]): number {
  let bytes = 0
  for (const { pid, residentBytes } of processes) {
    try {
      const rollup = readFileSync(`/proc/${pid}/smaps_rollup`, 'latin1')
      bytes += Number(/^Pss:\s+(\d+) kB/m.exec(rollup)?.[1] ?? residentBytes / 1024) * 1024
    } catch {
      // It has ended in the meantime, and uses no memory.
    }
  }
  return bytes
}

/** A process that has this file open, if there is one. */
export function findByOpenFile(path: string): ProcessInfo | undefined {
  const wanted = statSync(path, { throwIfNoEntry: false })
  for (const pid of wanted ? processIds() : []) {
    try {
      for (const handle of readdirSync(`/proc/${pid}/fd`)) {
        const open = statSync(`/proc/${pid}/fd/${handle}`, { throwIfNoEntry: false })
        if (open?.ino === wanted?.ino && open?.dev === wanted?.dev) return readProcess(pid)
      }
    } catch {
      // It has ended in the meantime, or belongs to another user.
    }
  }
  return undefined
}

/**
 * Kills what is left of a session whose leader has ended. While members live, the kernel gives the
 * session's id to no new process. `leaderBorn` leaves out a session that began later.
 */
export function killSession(session: number, leaderBorn: number): void {
  if (readProcess(session)) return
  for (const { pid, born } of readSessions(new Set([session])).get(session) ?? []) {
    if (born >= leaderBorn) sendSignal(pid, 'SIGKILL')
  }
}

/** False when there is no such process. */
export function sendSignal(pid: number, signal: NodeJS.Signals): boolean {
  try {
    process.kill(pid, signal)
    return true
  } catch {
    return false
  }
}

/** Changes with every restart of the machine (random(4)). */
export function bootId(): string {
  return readFileSync('/proc/sys/kernel/random/boot_id', 'latin1').trim()
}

function processIds(): number[] {
  return readdirSync('/proc')
    .filter((name) => /^[0-9]+$/.test(name))
    .map(Number)
}
