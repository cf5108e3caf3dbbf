// Parses /proc/PID/stat for the runner and the harness.

import { readFileSync } from 'node:fs'

export interface ProcessStat {
  readonly name: string
  readonly parent: number
  readonly group: number
  readonly isZombie: boolean
  readonly hasTerminal: boolean
  /** The time of the process itself, plus `reapedSeconds`. */
  readonly cpuSeconds: number
  /** The CPU time of the children that the process has waited for. */
  readonly reapedSeconds: number
}

const ticksPerSecond = 100

/** Returns `undefined` if the process no longer exists. */
export function statOf(pid: string): ProcessStat | undefined {
  let text: string
  try {
    text = readFileSync(`/proc/${pid}/stat`, 'utf8')
  } catch {
    return undefined
  }
  const [, name, state, rest = ''] = /^\d+ \((.*)\) (\S) (.*)/s.exec(text) ?? []
  if (name === undefined) return undefined
  const fields = rest.split(' ', 14).map(Number)
  const [parent = 0, group = 0, , terminal] = fields
  const [user = 0, system = 0, childUser = 0, childSystem = 0] = fields.slice(10)
  return {
    name,
    parent,
    group,
    isZombie: state === 'Z',
    hasTerminal: terminal !== 0,
    cpuSeconds: (user + system + childUser + childSystem) / ticksPerSecond,
    reapedSeconds: (childUser + childSystem) / ticksPerSecond,
  }
}
