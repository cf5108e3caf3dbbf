// Forwards a free loopback port to a Unix socket, for a browser that runs under the same account.
// Connections from other accounts are closed.

import { execFile } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'

interface Bridge {
  readonly port: number
  close(): Promise<void>
}

const loopback = '127.0.0.1'
const connectionsMax = 64
const attemptsMax = 5
const lsofMs = 10_000

/** @param isOwn checks that the peer of a connection is the current user */
export async function openBridge(
  socketPath: string,
  isOwn: (port: number, ours: number) => boolean | Promise<boolean> = isOwnAccount,
): Promise<Bridge> {
  const open = new Set<Socket>()
  const track = (socket: Socket): Socket => {
    open.add(socket)
    return socket.on('error', () => {}).on('close', () => open.delete(socket))
  }
  const forward = async (from: Socket): Promise<void> => {
    const isAllowed = await isOwn(from.remotePort ?? 0, from.localPort ?? 0)
    if (!isAllowed || from.destroyed) return void from.destroy()
    const to = track(connect(socketPath))
    from.on('close', () => to.destroy())
    // The end of a download may still be buffered for a slow browser.
    to.on('close', () => from.destroySoon())
    from.pipe(to).pipe(from)
  }
  const server = createServer((from) => void forward(track(from)))
  server.maxConnections = connectionsMax
  await new Promise<void>((resolve, reject) => {
    server.on('error', reject)
    server.listen(0, loopback, resolve)
  })
  return {
    port: (server.address() as AddressInfo).port,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve())
        for (const one of open) one.destroy()
      }),
  }
}

/** Checks that the current user owns the `port` end of a loopback connection to `ours`. */
export async function isOwnAccount(port: number, ours: number): Promise<boolean> {
  if (!existsSync('/proc/net/tcp')) return isOwnByLsof(port, ours)
  // The table is read in chunks, so a line can be missed if connections close between two reads.
  for (let left = attemptsMax; left > 0; left--) {
    const account = peerUid(readFileSync('/proc/net/tcp', 'utf8'), port, ours)
    if (account !== undefined) return account === process.getuid?.()
  }
  return false
}

/** For systems without /proc, such as macOS. If lsof fails, the connection is rejected. */
export function isOwnByLsof(port: number, ours: number): Promise<boolean> {
  const args = ['-nP', '-a', '-u', String(process.getuid?.()), `-iTCP@${loopback}:${port}`, '-Fn']
  return new Promise((resolve) => {
    execFile('lsof', args, { timeout: lsofMs }, (_, output) => {
      resolve(output.split('\n').includes(`n${loopback}:${port}->${loopback}:${ours}`))
    })
  })
}

/**
 * Returns the uid that owns the `port` end of a connection to `ours`, or undefined if there is
 * none.
 */
export function peerUid(table: string, port: number, ours: number): number | undefined {
  const end = (number: number): string =>
    `0100007F:${number.toString(16).toUpperCase().padStart(4, '0')}`
  for (const line of table.split('\n')) {
    const [, local, remote, , , , , account] = line.trim().split(/\s+/)
    if (local === end(port) && remote === end(ours)) return Number(account)
  }
  return undefined
}
