// The command server (README.md): runs the commands of its clients in turn, and bounds its own life.
//
// Invariants: only one command runs at a time. The socket is removed while the server still listens,
// so that it never removes that of its successor.

import { closeSync, fstatSync, futimesSync, rmSync, statSync } from 'node:fs'
import { createServer, type Socket } from 'node:net'
import { fileURLToPath } from 'node:url'
import { loadAddon } from '../../../node/system/addon.ts'
import { minuteMs } from '../../../protocol/base/units.ts'
import { exitCodes, failure } from '../../base/failure.ts'
import { reuseConnections } from '../../base/socket-transport.ts'
import type { Terminal } from '../../base/terminal.ts'
import { protocolVersion } from './frames.ts'
import { serveCommand, type Server } from './serve-command.ts'

/** The descriptors that client/connect.h passes. */
const [logFd, listenerFd, slotFd] = [2, 3, 4]
const checkMs = 5_000
const idleMsMax = 5 * minuteMs
/** After the end of the last caller's session, such as a login, or if a client needs the slot. */
const unwantedMsMax = 10_000
const ageMsMax = 30 * minuteMs
const memoryBytesMax = 160 * 2 ** 20
const clientsMax = 128
/**
 * Starting a command's own process takes about this long. No client waits longer for one command,
 * or for all of the scheduler's commands before it.
 */
const slowMs = 500
/** A command that takes this long keeps the process for itself. */
const longMs = 10_000

interface Waiter {
  readonly socket: Socket
  readonly arrivedMs: number
  /** The time spent behind the scheduler's commands. */
  delayedMs: number
}

const root = fileURLToPath(new URL('../../../', import.meta.url))
/** An upgrade changes one of these: of a package, of a checkout, or through `sites connect`. */
const versionFiles = ['package.json', '.git/index', '../../current'].map((path) => root + path)

export async function serveCommands(
  [version, site, path]: readonly string[],
  { env }: Terminal,
  run: Server['run'],
): Promise<number> {
  if (version !== protocolVersion || site === undefined || path === undefined) {
    throw failure('usage', "the client is outdated; run 'gridnode compat DIR' again")
  }
  const addon = loadAddon()
  if (!addon.ok)
    throw failure('unsupported', `the native addon is missing: ${addon.refusal.detail}`)
  const { peerUser } = addon.value.exports
  reuseConnections()
  const launcherEnv = Object.fromEntries(
    Object.entries(env).filter(([name]) => /^NODE_(DISABLE_)?COMPILE_CACHE$/.test(name)),
  )
  const stamps = (): string => [path, ...versionFiles].map(stampOf).join()
  const [ownSocket, ownStamps] = [statSync(path).ino, stamps()]
  const isFit = (): boolean =>
    performance.now() < ageMsMax &&
    process.memoryUsage.rss() < memoryBytesMax &&
    stamps() === ownStamps &&
    stampOf(site) !== ''

  const waiting: Waiter[] = []
  let [isSlow, isRetired, isBusy] = [false, false, false]
  let last = { session: 0, endedMs: performance.now() }
  let wake = (): void => {}
  const turnAway = (): void => waiting.splice(0).forEach(({ socket }) => socket.destroy())
  const awaitClient: Server['awaitClient'] = (output) => {
    const beganMs = performance.now()
    const timers = waiting.map(({ socket, delayedMs }) =>
      setTimeout(() => socket.destroy(), Math.max(0, slowMs - delayedMs)),
    )
    return output.finally(() => {
      for (const timer of timers) clearTimeout(timer)
      for (const one of waiting)
        one.delayedMs += performance.now() - Math.max(beganMs, one.arrivedMs)
    })
  }
  const listener = createServer((socket) => {
    // Every error also closes the socket.
    socket.on('error', () => undefined)
    const { fd } = Reflect.get(socket, '_handle') as { readonly fd: number }
    if (isSlow || peerUser(fd) !== process.geteuid!()) return void socket.destroy()
    waiting.push({ socket, arrivedMs: performance.now(), delayedMs: 0 })
    wake()
  })
  listener.maxConnections = clientsMax
  const retire = (): void => {
    if (isRetired) return
    isRetired = true
    clearInterval(checks)
    process.off('SIGTERM', retire).off('SIGHUP', retire)
    if (statSync(path, { throwIfNoEntry: false })?.ino === ownSocket) rmSync(path, { force: true })
    listener.close()
    closeSync(slotFd)
    turnAway()
    wake()
  }
  const checks = setInterval(() => {
    // See `request_slot` in client/connect.h.
    const isUnwanted = fstatSync(logFd).mtimeMs === 0 || stampOf(`/proc/${last.session}`) === ''
    const limitMs = isUnwanted ? unwantedMsMax : idleMsMax
    if (!isBusy && (performance.now() - last.endedMs > limitMs || !isFit())) retire()
  }, checkMs)
  process.on('SIGTERM', retire).on('SIGHUP', retire)
  listener.listen({ fd: listenerFd })

  for (;;) {
    if (waiting.length > 0 && !isFit()) retire()
    if (isRetired) return exitCodes.done
    const socket = waiting.shift()?.socket
    if (!socket) {
      await new Promise<void>((done) => (wake = done))
      continue
    }
    if (socket.destroyed) continue
    futimesSync(logFd, new Date(), new Date())
    const slow = setTimeout(() => ((isSlow = true), turnAway()), slowMs)
    // A command may finish its step without its client, but then ends as its own process would have.
    const long = setInterval(() => {
      retire()
      if (socket.destroyed) process.exit(exitCodes.failed)
    }, longMs)
    isBusy = true
    const session = await serveCommand(socket, { site, launcherEnv, run, awaitClient })
    clearTimeout(slow)
    clearInterval(long)
    isBusy = isSlow = false
    if (session !== undefined) last = { session, endedMs: performance.now() }
  }
}

/** Returns '' for a file that is missing or inaccessible. */
function stampOf(path: string): string {
  try {
    const status = statSync(path, { throwIfNoEntry: false })
    return status ? `${status.ino} ${status.ctimeMs}` : ''
  } catch {
    return ''
  }
}
