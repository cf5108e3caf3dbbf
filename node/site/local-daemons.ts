// Finds the daemons that run on this machine for a data directory, for `gridnode stop`.
//
// The lock, the leader token and the standby's status each name a process. Such a file may be stale,
// or copied from another directory, so the process counts only if its own command line starts a
// daemon for this directory.

import { existsSync, readFileSync, statSync } from 'node:fs'
import { homedir } from 'node:os'
import { isAbsolute } from 'node:path'
import { parseArgs } from 'node:util'
import { isAlive, readProcess } from '../scheduler/processes/process-table.ts'
import { codeOf } from '../system/failure.ts'
import { describeLeader, readLeader, readStandby } from './failover/status-files.ts'
import { holderProcess } from './failover/token-name.ts'
import { lockHolder } from './lock.ts'

export interface LocalDaemon {
  readonly pid: number
  /** `single` is the daemon of a site without failover. */
  readonly role: 'single' | 'leader' | 'standby'
  /** Remains false if the pid is reused. */
  isRunning(): boolean
}

export interface SiteProcesses {
  /** A standby comes first, because it would take over from a leader that stops before it. */
  readonly daemons: readonly LocalDaemon[]
  /** The local process that holds the lock. It may be a repair command instead of a daemon. */
  readonly lockPid: number | undefined
  /** The machine or container that holds the site, unless it is this one. */
  readonly otherMachine: string | undefined
}

/**
 * @param packaged the directory of a daemon that names none and has no ~/.gridnode
 * @throws EACCES unless the caller is root or the daemon's account
 */
export function siteProcesses(directory: string, packaged?: string): SiteProcesses {
  const lock = lockHolder(directory)
  const token = readLeader(directory)
  const otherMachine = lock?.otherMachine ?? describeLeader(directory)?.otherMachine
  // A process that has taken over is still named as the standby, so later roles override.
  const roles = new Map<number | undefined, LocalDaemon['role']>([
    [readStandby(directory)?.pid, 'standby'],
    [lock?.pid, 'single'],
    [token && otherMachine === undefined ? holderProcess(token.holder).pid : undefined, 'leader'],
  ])
  const daemons = [...roles].flatMap(([pid, role]) => {
    const found = pid === undefined ? undefined : readProcess(pid)
    if (!found || !isDaemonOf(found.pid, directory, packaged)) return []
    return [{ pid: found.pid, role, isRunning: () => isAlive(found.pid, found.born) }]
  })
  return { daemons, lockPid: lock?.pid, otherMachine }
}

function isDaemonOf(pid: number, directory: string, packaged?: string): boolean {
  try {
    const words = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0')
    const at = words.indexOf('start')
    if (!/(^|\/)(cli\/main\.ts|lib\/main\.js)$/.test(words[at - 1] ?? '')) return false
    const { values } = parseArgs({
      args: words.slice(at + 1),
      options: { dir: { type: 'string' } },
      strict: false,
    })
    if (values['wait']) return false
    const named = typeof values.dir === 'string' ? values.dir : defaultDirectoryOf(pid, packaged)
    const path = isAbsolute(named) ? named : `/proc/${pid}/cwd/${named}`
    const [own, other] = [statSync(directory, { bigint: true }), statSync(path, { bigint: true })]
    return own.dev === other.dev && own.ino === other.ino
  } catch (error) {
    if (['ENOENT', 'ENOTDIR', 'ESRCH'].includes(codeOf(error))) return false
    throw error
  }
}

function defaultDirectoryOf(pid: number, packaged?: string): string {
  const entries = readFileSync(`/proc/${pid}/environ`, 'utf8').split('\0')
  const variable = (name: string): string | undefined =>
    entries.find((entry) => entry.startsWith(`${name}=`))?.slice(name.length + 1)
  const personal = `${variable('HOME') ?? homedir()}/.gridnode`
  const system = existsSync(`${personal}/gridnode.toml`) ? undefined : packaged
  return variable('GRIDNODE_DIR') ?? system ?? personal
}
