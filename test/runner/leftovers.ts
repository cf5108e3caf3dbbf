// Finds and kills the processes that a test file has left running.

import { readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { sendSignal } from '../../node/scheduler/processes/process-table.ts'
import { statOf, type ProcessStat } from './process-stat.ts'

/** A leftover process may start another one while it is being killed. */
const roundsMax = 10

interface Seen extends ProcessStat {
  readonly pid: number
}

/** Formatted as `name (pid)`. */
export function groupMembers(group: number): string[] {
  return living()
    .filter((one) => one.group === group)
    .map(({ name, pid }) => `${name} (${pid})`)
}

export function endGroup(group: number | undefined): void {
  if (group !== undefined) sendSignal(-group, 'SIGKILL')
}

/**
 * Kills processes that run in the file's directory or have it in their arguments. Tasks and daemons
 * have their own process groups, and a task outlives its daemon by design. A process with a
 * terminal is spared, because it may be the shell of a developer who is inspecting the directory.
 */
export function endStrays(folder: string): void {
  const isStray = ({ pid, hasTerminal }: Seen): boolean => !hasTerminal && usesFolder(pid, folder)
  for (let round = 0; round < roundsMax; round++) {
    const strays = living().filter(isStray)
    if (strays.length === 0) return
    for (const { pid } of strays) sendSignal(pid, 'SIGKILL')
  }
}

export function usesFolder(pid: number, folder: string): boolean {
  return (
    `${orEmpty(() => readlinkSync(`/proc/${pid}/cwd`))}/`.startsWith(`${folder}/`) ||
    orEmpty(() => readFileSync(`/proc/${pid}/cmdline`, 'utf8')).includes(`${folder}/`)
  )
}

export function living({ withZombies = false } = {}): Seen[] {
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .flatMap((pid) => {
      const stat = statOf(pid)
      if (!stat || (stat.isZombie && !withZombies)) return []
      return [{ ...stat, pid: Number(pid) }]
    })
}

/** A process may exit while it is being read, or belong to another user. */
function orEmpty(read: () => string): string {
  try {
    return read()
  } catch {
    return ''
  }
}
