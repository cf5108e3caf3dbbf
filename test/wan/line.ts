// Creates two network namespaces that are joined by an emulated long-distance line and have no other
// route. Packets are delayed below TCP, so slow start and window limits apply. Requires root, a C
// compiler and iproute2.

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { eventually, exitOf, type Context } from '../harness.ts'

export interface LinePlan {
  readonly roundTripMs: number
  readonly megabitsPerSecond: number
  /** The probability that a packet is dropped. */
  readonly loss?: number
}

export interface LineEnd {
  readonly address: string
  /** The command prefix that runs a program at this end. */
  readonly within: readonly string[]
}

export interface Line {
  readonly ends: readonly [LineEnd, LineEnd]
  /** Drops all packets, or delivers them again. */
  setCut(isCut: boolean): void
}

let linesOpened = 0

export async function openLine(ctx: Context, plan: LinePlan): Promise<Line> {
  if (process.getuid?.() !== 0) ctx.skip('an emulated line requires root')
  const program = join(ctx.tmp(), 'delay')
  execFileSync('cc', ['-O2', '-o', program, join(import.meta.dirname, 'delay.c')])
  const prefix = `gn${process.pid}l${++linesOpened}`
  const names = [`${prefix}a`, `${prefix}b`] as const
  const numbers = [plan.roundTripMs / 2, plan.megabitsPerSecond, plan.loss ?? 0].map(String)
  const child = spawn(program, [...names, ...numbers], { stdio: ['ignore', 'pipe', 'inherit'] })
  const exited = once(child, 'exit')
  ctx.after(async () => {
    child.kill('SIGKILL')
    await exited
  })
  let isUp = false
  child.stdout.once('data', () => (isUp = true))
  await eventually(() => isUp, { what: 'the line is up', unless: exitOf(child) })

  const attach = (name: string, address: string): LineEnd => {
    ip(`netns add ${name}`)
    ctx.after(() => ip(`netns delete ${name}`))
    ip(`link set ${name} netns ${name}`)
    ip(`-n ${name} address add ${address}/24 dev ${name}`)
    ip(`-n ${name} link set ${name} mtu 9000 txqueuelen 10000 up`)
    ip(`-n ${name} link set lo up`)
    return { address, within: ['nsenter', `--net=/run/netns/${name}`] }
  }
  const ends = [attach(names[0], '10.77.0.1'), attach(names[1], '10.77.0.2')] as const
  return {
    ends,
    // A device that is down drops what arrives, and the other end sees only silence.
    setCut: (isCut) => ip(`-n ${names[1]} link set ${names[1]} ${isCut ? 'down' : 'up'}`),
  }
}

/** Sends a small packet across the line and back every 50 ms, and reports each round trip. */
export function probeLine(ctx: Context, { ends }: Line, onRoundTrip: (ms: number) => void): void {
  const socket = "const socket = require('node:dgram').createSocket('udp4');"
  const echo = `socket.on('message', (sent, from) => socket.send(sent, from.port, from.address))
    socket.bind(7, '${ends[1].address}')`
  const probe = `socket.on('message', (sent) => console.log('%s', performance.now() - sent))
    setInterval(() => socket.send(String(performance.now()), 7, '${ends[1].address}'), 50)`
  for (const [index, script] of [probe, echo].entries()) {
    const [program, ...args] = [...ends[index]!.within, process.execPath, '-e', socket + script]
    const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'inherit'] })
    ctx.after(() => child.kill('SIGKILL'))
    createInterface(child.stdout).on('line', (text) => onRoundTrip(Number(text)))
  }
}

/** Returns the bytes that have arrived at the end of the line where this process runs. */
export function receivedBytes(pid: number): number {
  return Number(/^\s*gn\w+:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/net/dev`, 'utf8'))![1])
}

function ip(args: string): void {
  execFileSync('ip', args.split(' '))
}
