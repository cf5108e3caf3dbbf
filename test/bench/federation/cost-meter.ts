// Attributes CPU time, programs started and fsyncs to the parts of a campus, including processes that
// have exited. It reads the kernel's performance events, so no measured process is stopped or changed.
// Only descendants of this process count, and it must open the meter before the campus.

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as pause } from 'node:timers/promises'
import { ignoring } from '../../../node/system/failure.ts'
import { eventually, exitOf, type Context } from '../../harness.ts'

/**
 * A part includes the programs that it starts. `agent` includes the command server, and `tasks` is
 * all that Slurm starts, proxies too.
 */
export const parts = ['command', 'agent', 'home', 'overflow', 'host', 'Slurm', 'tasks'] as const
export type Part = (typeof parts)[number]

export interface Tally {
  cpuMs: number
  fsyncs: number
  /** The number of starts, by name. */
  readonly programs: Map<string, number>
}
export type Tallies = Readonly<Record<Part, Tally>>

export interface Meter {
  /** Returns what has been used since the previous call. */
  take(): Promise<Tallies>
  /** Resolves when the measured processes are almost idle, or after five seconds. */
  untilQuiet(): Promise<void>
}

/** The children of a script with this name are the part `command`. The script itself is in none. */
export const measuredScript = 'measured'

type Role = Part | 'unmeasured' | typeof measuredScript
type Event = readonly [timeNs: number, kind: string, pid: number, detail: string]

/** It is no divisor of the kernel's tick, so that the samples do not follow the scheduler. */
const periodMs = 0.97
const quiet = { windowMs: 500, cpuMsMax: 25, windowsMax: 10 }

export async function openMeter(ctx: Context, homeHostname: string): Promise<Meter> {
  const program = join(ctx.tmp(), 'process-events')
  const source = join(import.meta.dirname, '../programs/process-events.c')
  execFileSync('cc', ['-O2', '-fno-strict-aliasing', '-o', program, source])
  const child = spawn(program, [(periodMs * 1e6).toFixed()], { stdio: ['pipe', 'pipe', 'inherit'] })
  const ended = once(child, 'close')
  ctx.after(() => (child.stdin.destroy(), ended))

  const roles = new Map<number, Role>([[process.pid, 'unmeasured']])
  let tallies = emptyTallies()
  const apply = ([, kind, pid, detail]: Event): void => {
    let role = roles.get(kind === 'fork' ? Number(detail) : pid)
    // The ID may have belonged to a descendant before.
    if (role === undefined) return void roles.delete(pid)
    if (kind === 'fork' && role === measuredScript) role = 'command'
    if (kind === 'exec') role = roleAfterExec(role, pid, detail, homeHostname)
    roles.set(pid, role)
    if (role === 'unmeasured' || role === measuredScript) return
    const tally = tallies[role]
    if (kind === 'run') tally.cpuMs += periodMs
    if (kind === 'sync') tally.fsyncs++
    if (kind === 'exec') tally.programs.set(detail, (tally.programs.get(detail) ?? 0) + 1)
  }
  let pending: Event[] = []
  let markNs = 0
  createInterface(child.stdout).on('line', (line) => {
    const [time, kind = '', pid, ...detail] = line.split(' ')
    if (kind !== 'mark') return pending.push([Number(time), kind, Number(pid), detail.join(' ')])
    markNs = Number(time)
    const due = pending.filter(([timeNs]) => timeNs < markNs)
    pending = pending.filter(([timeNs]) => timeNs >= markNs)
    return due.sort(([a], [b]) => a - b).forEach(apply)
  })
  const take = async (): Promise<Tallies> => {
    const nowNs = Number(process.hrtime.bigint())
    await eventually(() => markNs > nowNs, { what: 'the events arrive', unless: exitOf(child) })
    const taken = tallies
    tallies = emptyTallies()
    return taken
  }
  const untilQuiet = async (): Promise<void> => {
    const usedMs = (): number => sumOf(tallies, ({ cpuMs }) => cpuMs, parts)
    for (let window = 0; window < quiet.windowsMax; window++) {
      const beforeMs = usedMs()
      await pause(quiet.windowMs)
      if (usedMs() - beforeMs <= quiet.cpuMsMax) return
    }
  }
  await take()
  return { take, untilQuiet }
}

function emptyTallies(): Tallies {
  const entries = parts.map((part) => [part, { cpuMs: 0, fsyncs: 0, programs: new Map() }])
  return Object.fromEntries(entries) as Tallies
}

function roleAfterExec(role: Role, pid: number, name: string, homeHostname: string): Role {
  if (name === measuredScript) return name
  if (/^(slurm(ctld|d|stepd|scriptd)|munged)$/.test(name)) return 'Slurm'
  if (role === 'Slurm') return 'tasks'
  if (name !== 'node') return role
  // The events lack the arguments. Daemons and agents still run when their event arrives.
  try {
    const words = readFileSync(`/proc/${pid}/cmdline`, 'utf8')
    const isAgent = (word: string): boolean => words.includes(`\0${word}\0`)
    if (['own/bring', 'own/forward', '--serve'].some(isAgent)) return 'agent'
    if (words.includes('\0overflow\0serve\0')) return 'overflow'
    if (!words.includes('\0start\0--dir\0')) return role
    const hostname = readFileSync(join(`/proc/${pid}`, 'root', 'etc/hostname'), 'utf8').trim()
    return hostname === homeHostname ? 'home' : 'host'
  } catch (error) {
    ignoring('ENOENT', 'ESRCH')(error)
    return role
  }
}

export function sumOf(tallies: Tallies, of: (tally: Tally) => number, among: readonly Part[]) {
  return among.reduce((sum, part) => sum + of(tallies[part]), 0)
}

export function programsOf({ programs }: Tally): number {
  return [...programs.values()].reduce((sum, starts) => sum + starts, 0)
}
