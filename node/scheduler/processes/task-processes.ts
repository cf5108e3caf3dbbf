// Finds the processes of a task of the embedded executor, below its supervisor, which runs one task
// after another.
//
// Invariant: every process that is found belongs to this task. The supervisor begins another task
// only after it has written the end record. So that record is looked for last.

import { existsSync, openSync, readFileSync, readlinkSync, readSync } from 'node:fs'
import { basename } from 'node:path'
import { readDescendants, readProcess, readSessions, sendSignal } from './process-table.ts'
import { firstProcess } from './sandbox.ts'

export interface Member {
  readonly pid: number
  readonly parent: number
  /** The name of the file that it runs. */
  readonly program: string
  /** Whether it has a handler for SIGTERM. */
  readonly catches: boolean
}

/** Programs around a command. If they ended, the command would end with them. */
const between: ReadonlySet<string> = new Set(['bwrap', 'setpriv', 'env'])
/** Repeated, because a process may fork while the others are being ended. */
const roundsMax = 8
/** With more new processes than this, reading the whole table is cheaper than reading each one. */
const newProcessesMax = 4_096

/** The processes without the supervisor. `base` is the path of the task's records. */
export function processesOf(supervisor: number, base: string): number[] {
  const found = readDescendants(supervisor)
  return existsSync(`${base}.end`) ? [] : found
}

/** The processes that the task itself has started, without the programs around its command. */
export function commandsOf(supervisor: number, base: string): number[] {
  const found = readDescendants(supervisor).filter(
    (pid) => !between.has(programOf(pid)) && !isFirst(pid),
  )
  return existsSync(`${base}.end`) ? [] : found
}

/** The same, with how each one treats a signal. */
export function membersOf(supervisor: number, base: string): Member[] {
  return commandsOf(supervisor, base).flatMap((pid) => {
    const parent = readProcess(pid)?.parent
    if (parent === undefined) return []
    return { pid, parent, program: programOf(pid), catches: catchesTerm(pid) }
  })
}

/** Whether it has a handler for SIGTERM: bit 15 of proc(5)'s SigCgt. */
function catchesTerm(pid: number): boolean {
  try {
    const status = readFileSync(`/proc/${pid}/status`, 'latin1')
    const caught = /^SigCgt:\s*[0-9a-f]*([0-9a-f]{4})$/m.exec(status)?.[1] ?? '0'
    return (Number.parseInt(caught, 16) & 0x4000) !== 0
  } catch {
    // It has ended in the meantime.
    return false
  }
}

/** Whether it is the first process of a sandbox. */
function isFirst(pid: number): boolean {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'latin1').split('\0')[3] === firstProcess
  } catch {
    return false
  }
}

function programOf(pid: number): string {
  try {
    return basename(readlinkSync(`/proc/${pid}/exe`))
  } catch {
    // It has ended in the meantime, or belongs to another user and could not be signalled anyway.
    return ''
  }
}

/** Ends what tasks leave running in the sessions of supervisors that go on. */
export interface Sweeper {
  /** A mark for `sweep`, which looks only at processes that were started later. */
  mark(): number
  /** Ends processes in the session of `leader`, but not `leader`. @returns the next mark */
  sweep(leader: number, since: number): number
}

/**
 * Looks at each new process once, because a look at all of them after every short task would cost
 * more than the task. The kernel counts process ids up, so only new processes can be left of a
 * task, and no process ever enters another's session.
 */
export function openSweeper(): Sweeper {
  const sessions = new Map<number, number>()
  /** The last process id at an earlier look. Newer ones may be counted and not be there yet. */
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
      if (hasNew(leader, since, last)) endMembers(leader)
      settled = last
      return last
    },
  }
}

function endMembers(leader: number): void {
  for (let round = 0; round < roundsMax; round++) {
    const members = readSessions(new Set([leader])).get(leader) ?? []
    const left = members.filter(({ pid }) => pid !== leader)
    if (left.length === 0) return
    for (const { pid } of left) sendSignal(pid, 'SIGKILL')
  }
}
