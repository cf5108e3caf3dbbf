// Identifies a process by its PID, start time and boot ID from /proc (proc(5)), so that a reused
// PID is never mistaken for one of the demo's processes.

import { readdirSync, readFileSync } from 'node:fs'

export interface ProcessIdentity {
  readonly pid: number
  /** Start time in clock ticks since boot. The name is a key in `demo.json`. */
  readonly born: number
  readonly boot: string
}

interface ProcessStat {
  readonly pid: number
  readonly session: number
  readonly born: number
}

/** Returns undefined if the process does not exist or is a zombie. */
export function identify(pid: number): ProcessIdentity | undefined {
  const stat = readStat(pid)
  return stat && { pid, born: stat.born, boot: bootId() }
}

export function isAlive({ pid, born, boot }: ProcessIdentity): boolean {
  return readStat(pid)?.born === born && boot === bootId()
}

/** Sends a signal to the process, unless it has exited. */
export function signalProcess(identity: ProcessIdentity, signal: NodeJS.Signals): void {
  if (!isAlive(identity)) return
  try {
    process.kill(identity.pid, signal)
  } catch {
    // The process exited after the check.
  }
}

/**
 * Finds the task processes of the sites in `directory`: the task supervisors, identified by the
 * path in their arguments, and all processes in their sessions.
 */
export function taskProcesses(directory: string): {
  readonly supervisors: ProcessIdentity[]
  readonly all: ProcessIdentity[]
} {
  const boot = bootId()
  const stats = readdirSync('/proc')
    .filter((name) => /^[0-9]+$/.test(name))
    .flatMap((name) => readStat(Number(name)) ?? [])
  const ours = new Set(stats.map(({ pid }) => pid).filter((pid) => isSupervisor(pid, directory)))
  const identities = (list: ProcessStat[]): ProcessIdentity[] =>
    list.map(({ pid, born }) => ({ pid, born, boot }))
  return {
    supervisors: identities(stats.filter(({ pid }) => ours.has(pid))),
    all: identities(stats.filter(({ session }) => ours.has(session))),
  }
}

function isSupervisor(pid: number, directory: string): boolean {
  try {
    const args = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0')
    const record = args[args.indexOf('gridnode-task') + 1]
    return args.includes('gridnode-task') && record?.startsWith(`${directory}/`) === true
  } catch {
    return false
  }
}

function readStat(pid: number): ProcessStat | undefined {
  try {
    const text = readFileSync(`/proc/${pid}/stat`, 'latin1')
    // The command name is in parentheses and may contain any character, so fields are counted
    // from the last closing parenthesis.
    const fields = text.slice(text.lastIndexOf(')') + 2).split(' ')
    if (fields[0] === 'Z' || fields[0] === 'X') return undefined
    return { pid, session: Number(fields[3]), born: Number(fields[19]) }
  } catch {
    return undefined
  }
}

function bootId(): string {
  return readFileSync('/proc/sys/kernel/random/boot_id', 'latin1').trim()
}
