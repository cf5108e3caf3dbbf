// Forwards a free loopback port to a Unix socket, for a browser that runs under the same account.
// Connections from other accounts receive an error page.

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
const refusalMs = 1_000
const refusalsMax = 8
const refusal =
  'HTTP/1.1 403 Forbidden\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n' +
  "This address serves only the Unix account that ran 'gridnode open'.\n" +
  'Run the browser and that command under the same account.\n'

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
  let refusals = 0
  // Closing with an unread request would reset the connection and discard the response. Other
  // accounts may hold only a few connections, and only briefly.
  const refuse = (from: Socket): void => {
    if (refusals >= refusalsMax) return void from.destroy()
    refusals++
    const timer = setTimeout(() => from.destroy(), refusalMs)
    from.on('close', () => {
      refusals--
      clearTimeout(timer)
    })
    from.resume().end(refusal)
  }
  const forward = async (from: Socket): Promise<void> => {
    const isAllowed = await isOwn(from.remotePort ?? 0, from.localPort ?? 0)
    if (from.destroyed) return
    if (!isAllowed) return refuse(from)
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

/** Checks that the current user owns the `port` end of a loopback connection to `address:ours`. */
export async function isOwnAccount(
  port: number,
  ours: number,
  address = loopback,
): Promise<boolean> {
  if (!existsSync('/proc/net/tcp')) return isOwnByLsof(port, ours, address)
  // The table is read in chunks, so a line can be missed if connections close between two reads.
  for (let left = attemptsMax; left > 0; left--) {
    const account = peerUid(socketTable(), port, ours, address)
    if (account !== undefined) return account === process.getuid?.()
  }
  return false
}

/**
 * Checks that the current user owns every listener that could receive a connection to this loopback
 * port. Returns undefined if there is none, or if the system does not show those of other users.
 */
export async function isOwnListener(port: number): Promise<boolean | undefined> {
  if (!existsSync('/proc/net/tcp')) {
    const names = await ownSocketsByLsof([`-iTCP:${port}`, '-sTCP:LISTEN'])
    return [loopback, '*'].some((host) => names.includes(`n${host}:${port}`)) || undefined
  }
  const row = new RegExp(`: (?:0+|0100007F):${hexOf(port, 4)} \\S+ 0A(?: \\S+){3} +([0-9]+)`, 'g')
  for (let left = attemptsMax; left > 0; left--) {
    const rows = [...socketTable().matchAll(row)]
    if (rows.length > 0) return rows.every(([, uid]) => Number(uid) === process.getuid?.())
  }
  return undefined
}

/** Java uses IPv6 sockets for IPv4 too. Their addresses are returned in the form of IPv4. */
function socketTable(): string {
  const paths = ['/proc/net/tcp', '/proc/net/tcp6'].filter((path) => existsSync(path))
  const table = paths.map((path) => readFileSync(path, 'utf8')).join('')
  return table.replaceAll(' 0000000000000000FFFF0000', ' ')
}

/** For systems without /proc, such as macOS. If lsof fails, the connection is rejected. */
export async function isOwnByLsof(
  port: number,
  ours: number,
  address = loopback,
): Promise<boolean> {
  const names = await ownSocketsByLsof([`-iTCP@${loopback}:${port}`])
  return names.includes(`n${loopback}:${port}->${address}:${ours}`)
}

function ownSocketsByLsof(selection: readonly string[]): Promise<string[]> {
  const args = ['-nP', '-a', '-u', String(process.getuid?.()), ...selection, '-Fn']
  return new Promise((resolve) => {
    execFile('lsof', args, { timeout: lsofMs }, (_, output) => resolve(output.split('\n')))
  })
}

/**
 * Returns the uid that owns the `port` end of a connection to `ours`, or undefined if there is
 * none.
 */
export function peerUid(
  table: string,
  port: number,
  ours: number,
  address = loopback,
): number | undefined {
  const [from, to] = [tableAddress(loopback, port), tableAddress(address, ours)]
  for (const line of table.split('\n')) {
    const [, local, remote, , , , , account] = line.trim().split(/\s+/)
    if (local === from && remote === to) return Number(account)
  }
  return undefined
}

function tableAddress(address: string, port: number): string {
  const bytes = address.split('.').map((byte) => hexOf(Number(byte), 2))
  return `${bytes.toReversed().join('')}:${hexOf(port, 4)}`
}

function hexOf(value: number, digits: number): string {
  return value.toString(16).toUpperCase().padStart(digits, '0')
}
