// Sites for the network tests. They use real sockets on loopback, and record every event.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import type { Member, Network, NetworkOptions } from '../../../node/net/interface.ts'
import { netBounds, type NetBounds } from '../../../node/net/limits.ts'
import { startNetwork } from '../../../node/net/network.ts'
import { keyPairFromSeed } from '../../../protocol/base/crypto.ts'
import { parseSiteName, type SiteName } from '../../../protocol/base/ids.ts'
import { eventually, type Context } from '../../harness.ts'
import { freePort } from '../../real/free-ports.ts'

export const federation = 'f0'.repeat(32)

export function siteName(text: string): SiteName {
  const name = parseSiteName(text)
  if (!name) throw new Error(`no site name: ${text}`)
  return name
}

/** Returns the same seed in every run, so that a failing order of peer ids can be reproduced. */
export function seedOf(name: string): Uint8Array {
  const seed = new Uint8Array(32)
  new TextEncoder().encodeInto(name, seed)
  return seed
}

export function networkKeyOf(name: string): Uint8Array {
  return keyPairFromSeed(seedOf(name)).publicKey
}

const never = 3_600_000

/**
 * Limits under which nothing times out when the machine stalls. A test of a specific limit sets it.
 */
export const patientBounds: NetBounds = {
  ...netBounds,
  heartbeatsMissedMax: 1_000_000,
  quietMsMax: 0,
  gossipHeartbeatMs: 1_000,
  handshakeMs: never,
  connectMs: never,
  dialMs: never,
  requestReadMs: never,
  fetchReadMs: never,
  fetchWriteMs: never,
  bulkIdleMs: never,
  connectionIdleMs: never,
  strangerMs: never,
}

export interface Site {
  readonly name: SiteName
  readonly network: Network
  readonly messages: { from: SiteName; text: string }[]
  readonly peerEvents: string[]
  readonly gossip: { topic: string; from: SiteName; text: string }[]
  member(): Member
  stop(): Promise<void>
}

export async function startSite(
  ctx: Context,
  name: string,
  more: Partial<NetworkOptions> = {},
): Promise<Site> {
  const messages: Site['messages'] = []
  const peerEvents: Site['peerEvents'] = []
  const gossip: Site['gossip'] = []
  const network = await startNetwork({
    site: siteName(name),
    networkSecret: seedOf(name),
    // No other process takes this port between a stop and the next start.
    listen: [`/ip4/127.0.0.1/tcp/${await freePort()}`],
    members: [],
    federation,
    onMessage: (from, text) => void messages.push({ from, text }),
    onPeer: (site, state) => void peerEvents.push(`${site} ${state}`),
    onGossip: (topic, from, text) => {
      gossip.push({ topic, from, text })
      return 'accept'
    },
    onRequest: async (from, request) => `${from} asked ${request}`,
    onFetch: async function* (_from, header) {
      yield new TextEncoder().encode(header)
    },
    ...more,
    bounds: { ...patientBounds, ...more.bounds },
  })
  let stopped: Promise<void> | undefined
  const stop = (): Promise<void> => (stopped ??= network.stop())
  ctx.after(stop)
  const addresses = network.addresses()
  return {
    name: siteName(name),
    network,
    messages,
    peerEvents,
    gossip,
    member: () => ({ site: siteName(name), networkKey: networkKeyOf(name), addresses }),
    stop,
  }
}

/** Makes all of them members of each other and waits until every pair is linked. */
export async function federate(sites: readonly Site[]): Promise<void> {
  const members = sites.map((site) => site.member())
  for (const site of sites) site.network.setMembers(members)
  const others = sites.length - 1
  await eventually(() => sites.every((site) => site.network.peersUp().length === others), {
    what: 'all sites are linked',
  })
}

export interface Proxy {
  /** The address of the proxy. */
  readonly address: string
  /** Stops forwarding bytes without closing any connection, like a cut cable. */
  freeze(): void
  thaw(): void
  /** Closes all connections, like a killed peer. */
  cut(): void
}

/**
 * Opens a TCP proxy in front of `target` (a multiaddr `/ip4/127.0.0.1/tcp/N`). It refuses
 * connections whose first byte is `refused`.
 */
export async function openProxy(ctx: Context, target: string, refused?: number): Promise<Proxy> {
  const port = Number(target.split('/').pop())
  const sockets = new Set<Socket>()
  let frozen = false
  const join = (from: Socket, to: Socket): void => {
    sockets.add(from)
    from.on('data', (data) => {
      if (!to.write(data)) from.pause()
    })
    to.on('drain', () => {
      if (!frozen) from.resume()
    })
    from.on('error', () => to.destroy())
    from.on('close', () => {
      sockets.delete(from)
      to.destroy()
    })
    if (frozen) from.pause()
  }
  const server = createServer((inbound) => {
    inbound.once('data', (first) => {
      if (first[0] === refused) inbound.destroy()
    })
    const outbound = connect(port, '127.0.0.1')
    join(inbound, outbound)
    join(outbound, inbound)
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const cut = (): void => {
    for (const socket of sockets) socket.destroy()
  }
  ctx.after(() => {
    cut()
    server.close()
  })
  return {
    address: `/ip4/127.0.0.1/tcp/${(server.address() as AddressInfo).port}`,
    freeze() {
      frozen = true
      for (const socket of sockets) socket.pause()
    },
    thaw() {
      frozen = false
      for (const socket of sockets) socket.resume()
    },
    cut,
  }
}

/**
 * Returns an address that has a listener but completes no connection. The backlog of a stopped
 * process is full, so the kernel drops further attempts, as a firewall does.
 */
export async function openSilentPort(ctx: Context): Promise<string> {
  const listen = `const server = require('node:net').createServer()
    server.listen({ port: 0, host: '127.0.0.1', backlog: 1 }, () => {
      console.log(server.address().port)
    })`
  const child = spawn(process.execPath, ['-e', listen], { stdio: ['ignore', 'pipe', 'inherit'] })
  ctx.after(() => child.kill('SIGKILL'))
  const [line] = (await once(child.stdout, 'data')) as [Buffer]
  const port = Number(String(line))
  child.kill('SIGSTOP')
  const queued = [connect(port, '127.0.0.1'), connect(port, '127.0.0.1')]
  ctx.after(() => queued.forEach((socket) => socket.destroy()))
  await Promise.all(queued.map((socket) => once(socket, 'connect')))
  return `/ip4/127.0.0.1/tcp/${port}`
}

/** The code of the error that `promise` rejects with. */
export async function codeOfRejection(promise: Promise<unknown>): Promise<string> {
  try {
    await promise
  } catch (error) {
    const code = (error as { code?: unknown }).code
    return typeof code === 'string' ? code : `no code: ${String(error)}`
  }
  return 'no error'
}
