// Finds the processes of a task of the embedded executor among the descendants of its supervisor,
// which runs tasks sequentially.
//
// Invariant: every returned process belongs to the given task. The supervisor starts another task
// only after writing the end record, so that record is checked last.

import { existsSync, openSync, readlinkSync, readSync } from 'node:fs'
import { basename } from 'node:path'
import { networkProgram } from './guest-network.ts'
import {
  commandOf,
  readDescendants,
  readKernelFile,
  readProcess,
  readSessions,
  sendSignal,
} from './process-table.ts'
import { firstProcess } from './sandbox.ts'

export interface Member {
  readonly pid: number
  readonly parent: number
  /** File name of the executable. */
  readonly program: string
  /** Whether the process has a SIGTERM handler. */
  readonly catches: boolean
}

/** Wrapper programs. Terminating them would also terminate the command. */
const wrapperPrograms: ReadonlySet<string> = new Set(['bwrap', 'setpriv', 'env', networkProgram])
/** Killing is repeated, because a process may fork while the others are being killed. */
const roundsMax = 8
/**
 * Above this number of new processes, scanning the entire table is cheaper than reading each
 * process.
 */
const newProcessesMax = 4_096

/**
 * Returns the task's processes, excluding the supervisor. `base` is the path of the task's records.
 */
export function processesOf(supervisor: number, base: string): number[] {
  const found = readDescendants(supervisor)
  return existsSync(`${base}.end`) ? [] : found
}

/** Returns the processes that the task itself has started, excluding wrapper programs. */
export function commandsOf(supervisor: number, base: string): number[] {
  const found = readDescendants(supervisor).filter(
    (pid) => !wrapperPrograms.has(programOf(pid)) && !isFirst(pid),
  )
  return existsSync(`${base}.end`) ? [] : found
}

/** Like `commandsOf`, but includes each process's parent, program and SIGTERM handling. */
export function membersOf(supervisor: number, base: string): Member[] {
  return commandsOf(supervisor, base).flatMap((pid) => {
    const parent = readProcess(pid)?.parent
    if (parent === undefined) return []
    return { pid, parent, program: programOf(pid), catches: catchesTerm(pid) }
  })
}

/** Returns whether the process has a SIGTERM handler: bit 15 of SigCgt in proc(5). */
function catchesTerm(pid: number): boolean {
  const status = readKernelFile(`/proc/${pid}/status`) ?? ''
  const caught = /^SigCgt:\s*[0-9a-f]*([0-9a-f]{4})$/m.exec(status)?.[1] ?? '0'
  return (Number.parseInt(caught, 16) & 0x4000) !== 0
}

/** Returns whether the process is the init process of a sandbox. */
export function isFirst(pid: number): boolean {
  return commandOf(pid).split('\0')[3] === firstProcess
}

function programOf(pid: number): string {
  try {
    return basename(readlinkSync(`/proc/${pid}/exe`))
  } catch {
    // The process has exited, or belongs to another user and cannot be signaled anyway.
    return ''
  }
}

/** Kills the processes that tasks leave behind in the sessions of running supervisors. */
interface Sweeper {
  /** Returns a mark for `sweep`, which examines only processes started after it. */
  mark(): number
  /** Kills the processes in the session of `leader`, except the leader. Returns the next mark. */
  sweep(leader: number, since: number): number
}

/**
 * Creates a sweeper that examines each new process once, because scanning all processes after every
 * short task would cost more than the task. The kernel assigns increasing process IDs, so only new
 * processes can be left over from a task, and a process can never join another session.
 */
export function openSweeper(): Sweeper {
  const sessions = new Map<number, number>()
  /** Highest process ID at the previous sweep. Newer IDs may be allocated but not yet visible. */
  let settled = 0
  const sessionOf = (pid: number): number => {
    const known = sessions.get(pid)
    if (known !== undefined) return known
    const session = existsSync(`/proc/${pid}`) ? (readProcess(pid)?.session ?? 0) : 0
    if (session !== 0 || pid <= settled) sessions.set(pid, session)
    return session
  }
  const hasNew = (leader: number, since: number, last: number): boolean => {
    if (last < since || last - since > newProcessesMax || sessions.size > 16 * newProcessesMax) {
      sessions.clear()
      return true
    }
    for (let pid = since + 1; pid <= last; pid++) {
      if (pid !== leader && sessionOf(pid) === leader && readProcess(pid)) return true
    }
    return false
  }
  const load = openSync('/proc/loadavg', 'r')
  const text = Buffer.alloc(128)
  const mark = (): number => {
    const line = text.toString('latin1', 0, readSync(load, text, 0, text.length, 0))
    return Number(line.slice(line.lastIndexOf(' ')))
  }
  return {
    mark,
    sweep(leader, since) {
      const last = mark()
      if (hasNew(leader, since, last)) killMembers(leader)
      settled = last
      return last
    },
  }
}

function killMembers(leader: number): void {
  for (let round = 0; round < roundsMax; round++) {
    const members = readSessions(new Set([leader])).get(leader) ?? []
    const left = members.filter(({ pid }) => pid !== leader)
    if (left.length === 0) return
    for (const { pid } of left) sendSignal(pid, 'SIGKILL')
  }
}
