// Reads what all processes of a campus machine have used so far, from its /proc. The kernel adds the
// counters of a process that has exited to those of its parent.

import { readdirSync, readFileSync } from 'node:fs'
import { ignoring } from '../../../node/system/failure.ts'
import type { CampusSite, User, UserRunOptions } from '../../campus/campus.ts'

const nothing = {
  cpuSeconds: 0,
  daemonSeconds: 0,
  mainThreadSeconds: 0,
  /** From files, pipes and sockets, also if they are cached. */
  readBytes: 0,
  /** To file systems on disks. */
  writtenBytes: 0,
  receivedBytes: 0,
}
export type Usage = Readonly<typeof nothing>

const ticksPerSecond = 100

export function usageOf(site: CampusSite): Usage {
  const proc = site.user('root').path('/proc')
  let usage = { ...nothing, receivedBytes: receivedBytesOf(site) }
  for (const pid of readdirSync(proc).filter((name) => /^\d+$/.test(name))) {
    const read = (name: string): string => readFileSync(`${proc}/${pid}/${name}`, 'utf8')
    try {
      const isDaemon = read('cmdline').includes('\0start\0--dir\0')
      usage = combine(usage, 1, {
        ...parseUsage(read('stat') + read('io')),
        daemonSeconds: isDaemon ? cpuSecondsOf(read('stat'), 'own') : 0,
        mainThreadSeconds: isDaemon ? cpuSecondsOf(read(`task/${pid}/stat`), 'own') : 0,
      })
    } catch (error) {
      ignoring('ENOENT', 'ESRCH')(error)
    }
  }
  return usage
}

export function receivedBytesOf(site: CampusSite): number {
  const devices = site.user('root').read('/proc/1/net/dev')
  return [...devices.matchAll(/(\S+): *(\d+)/g)]
    .filter(([, name]) => name !== 'lo')
    .reduce((sum, [, , bytes]) => sum + Number(bytes), 0)
}

/** Returns the usage of a script, which `usageOf` omits because its parent is outside the machine. */
export async function runCounted(
  user: User,
  script: string,
  options: UserRunOptions,
): Promise<Usage> {
  return parseUsage(await user.run(`{ ${script}; } >&2 && cat /proc/$$/stat /proc/$$/io`, options))
}

export function combine(usage: Usage, sign: 1 | -1, other: Usage): Usage {
  const result = { ...usage }
  for (const key of Object.keys(result) as (keyof Usage)[]) result[key] += sign * other[key]
  return result
}

/** @param stat the content of /proc/PID/stat */
export function cpuSecondsOf(stat: string, scope: 'own' | 'children'): number {
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  const at = scope === 'own' ? 11 : 13
  return (Number(fields[at]) + Number(fields[at + 1])) / ticksPerSecond
}

function parseUsage(statAndIo: string): Usage {
  return {
    ...nothing,
    cpuSeconds: cpuSecondsOf(statAndIo, 'own') + cpuSecondsOf(statAndIo, 'children'),
    readBytes: Number(/^rchar: (\d+)/m.exec(statAndIo)![1]),
    writtenBytes: Number(/^write_bytes: (\d+)/m.exec(statAndIo)![1]),
  }
}
