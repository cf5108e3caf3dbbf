// Finds the systemd service whose main process is a given daemon.

import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { shellWord } from '../../../protocol/base/shell-word.ts'
import type { Terminal } from '../../base/terminal.ts'

export interface SystemdUnit {
  readonly name: string
  /** Whether a clean exit of the daemon causes no restart and leaves its jobs running. */
  readonly allowsExit: boolean
  /** Formats a command such as `systemctl stop gridnode.service`. */
  command(verb: 'start' | 'stop'): string
}

const queryMsMax = 30_000

export async function systemdUnitOf(
  pid: number,
  { env, err }: Terminal,
): Promise<SystemdUnit | undefined> {
  if (!existsSync('/run/systemd/system')) return undefined
  const services = cgroupOf(pid)
    .split('/')
    .filter((part) => part.endsWith('.service'))
  const name = services.at(-1)
  if (name === undefined || name.startsWith('user@')) return undefined
  const scope = services.some((one) => one.startsWith('user@')) ? ['--user'] : []
  const { status, stdout } = spawnSync(
    'systemctl',
    [...scope, 'show', '--property=MainPID,Restart,KillMode', '--', name],
    { encoding: 'utf8', env: { ...env }, timeout: queryMsMax },
  )
  if (status !== 0) {
    await err.write(`note: cannot query systemd; ${name} may restart the daemon\n`)
    return undefined
  }
  const properties = new Set(stdout.split('\n'))
  // A daemon that was started by cron or over SSH may be in the cgroup of that service.
  if (!properties.has(`MainPID=${pid}`)) return undefined
  const restarts = properties.has('Restart=always') || properties.has('Restart=on-success')
  return {
    name,
    allowsExit: !restarts && properties.has('KillMode=process'),
    command: (verb) => ['systemctl', ...scope, verb, shellWord(name)].join(' '),
  }
}

/** Returns the path in systemd's hierarchy, of cgroup v1 or v2, or '' if the process has exited. */
function cgroupOf(pid: number): string {
  try {
    const text = readFileSync(`/proc/${pid}/cgroup`, 'utf8')
    return /^\d+:(?:name=systemd)?:(.*)$/m.exec(text)?.[1] ?? ''
  } catch {
    return ''
  }
}
