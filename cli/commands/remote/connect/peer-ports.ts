// Gives each of the user's other sites a loopback port on this machine, and copies its connections
// to and from channels [CONNECT-1]. The daemons authenticate each other inside these connections.

import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net'
import { encodeChannelFrame, parseChannelFrame } from '../../../../node/web/channel-frames.ts'
import { openChannels, resetSocket, type Channels } from '../../../jobs/reverse/channels.ts'
import type { Hello, Wire } from './wire.ts'

export interface PeerPorts {
  /** The multiaddr of each other site. */
  readonly addresses: ReadonlyMap<string, readonly string[]>
  /** Opens the ports that are missing. */
  listen(hello: Hello): Promise<void>
  /** Sets the daemon's own port. Until then, connections from other sites are reset. */
  serve(port: number | undefined): void
  /** Resets the connections of all other sites. */
  setConnected(sites: readonly string[]): void
  receive(site: string, frame: Uint8Array): void
  close(): void
}

const host = '127.0.0.1'
const socketOptions = { allowHalfOpen: true, noDelay: true }

export function openPeerPorts(send: Wire['sendChannel']): PeerPorts {
  const connected = new Map<string, Channels>()
  const servers: Server[] = []
  const addresses = new Map<string, readonly string[]>()
  let ownPort: number | undefined
  let opened = 0
  let own = ''

  function accept(site: string, socket: Socket): void {
    socket.on('error', () => undefined)
    // The site with the lower name opens the odd channels.
    const channel = (2 * ++opened + (own < site ? 1 : 0)) % 2 ** 32
    const isAdded = connected.get(site)?.add(channel, async () => {
      send(site, encodeChannelFrame({ kind: 'open', channel, body: Buffer.alloc(0) }))
      return socket
    })
    if (!isAdded) resetSocket(socket)
  }

  async function connectToDaemon(): Promise<Socket> {
    if (ownPort === undefined) throw new Error('the daemon is not up')
    const socket = connect({ ...socketOptions, host, port: ownPort })
    await once(socket, 'connect')
    return socket.on('error', () => undefined)
  }

  function setConnected(sites: readonly string[]): void {
    for (const [site, channels] of connected) {
      if (sites.includes(site)) continue
      connected.delete(site)
      channels.resetAll()
    }
    for (const site of sites) {
      if (connected.has(site)) continue
      const channels = openChannels((frame) => {
        // The site's next daemon uses the same channel numbers.
        if (connected.get(site) === channels) send(site, encodeChannelFrame(frame))
      })
      connected.set(site, channels)
    }
  }

  async function listen(hello: Hello): Promise<void> {
    own = hello.site
    for (const site of hello.ownSites) {
      if (site === own || addresses.has(site)) continue
      const server = createServer({ ...socketOptions, pauseOnConnect: true }, (socket) =>
        accept(site, socket),
      )
      servers.push(server.unref())
      await once(server.listen(0, host), 'listening')
      addresses.set(site, [`/ip4/${host}/tcp/${(server.address() as AddressInfo).port}`])
    }
  }

  return {
    addresses,
    listen,
    setConnected,
    serve: (port) => void (ownPort = port),
    receive(site, bytes) {
      const [frame, channels] = [parseChannelFrame(bytes), connected.get(site)]
      if (!frame || !channels || !addresses.has(site)) return
      if (frame.kind !== 'open') channels.receive(frame)
      else if (!channels.add(frame.channel, connectToDaemon))
        send(site, encodeChannelFrame({ ...frame, kind: 'reset' }))
    },
    close() {
      setConnected([])
      for (const server of servers) server.close()
    },
  }
}
