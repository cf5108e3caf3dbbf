// Runs libp2p connections over byte streams that libp2p did not open: tunnels and relayed
// connections. The remote multiaddr of such a connection records how it came about.

import { isIP } from 'node:net'
import type { Duplex } from 'node:stream'
import type {
  ComponentLogger,
  Connection,
  MessageStreamDirection,
  Upgrader,
} from '@libp2p/interface'
import { AbstractMultiaddrConnection, type SendResult } from '@libp2p/utils'
import { multiaddr, type Multiaddr } from '@multiformats/multiaddr'
import { parseSiteName, type SiteName } from '../../../protocol/base/ids.ts'

export interface StreamUpgrader {
  /** Never fails; a connection that is rejected is closed. */
  inbound(stream: Duplex, remoteAddr: Multiaddr): void
  /** Fails unless the peer has the key that `remoteAddr` ends in. */
  outbound(stream: Duplex, remoteAddr: Multiaddr, signal: AbortSignal): Promise<Connection>
}

export function tunnelAddress(host: string): Multiaddr {
  const family = isIP(host)
  const plain = host.replace(/%.*/, '')
  return multiaddr(family === 0 ? '/dns/tunnel/tcp/0/ws' : `/ip${family}/${plain}/tcp/0/ws`)
}

export function relayAddress(relay: SiteName): Multiaddr {
  return multiaddr(`/dns/${relay}/tcp/0/p2p-circuit`)
}

/** Returns the member that relays the connection, if any. */
export function relayOf({ remoteAddr }: Connection): SiteName | undefined {
  const [host, , circuit] = remoteAddr.getComponents()
  return circuit?.name === 'p2p-circuit' ? parseSiteName(host?.value ?? '') : undefined
}

export function isTunneled({ remoteAddr }: Connection): boolean {
  return remoteAddr.getComponents()[2]?.name === 'ws'
}

export function streamUpgraderOf(components: {
  readonly upgrader: Upgrader
  readonly logger: ComponentLogger
}): StreamUpgrader {
  const wrap = (stream: Duplex, remoteAddr: Multiaddr, direction: MessageStreamDirection) =>
    new StreamConnection(stream, {
      remoteAddr,
      direction,
      log: components.logger.forComponent('gridnode:stream'),
    })
  return {
    inbound(stream, remoteAddr) {
      const raw = wrap(stream, remoteAddr, 'inbound')
      const closed = new AbortController()
      stream.once('close', () => closed.abort())
      components.upgrader
        .upgradeInbound(raw, { signal: closed.signal })
        .catch((error: Error) => raw.abort(error))
    },
    async outbound(stream, remoteAddr, signal) {
      const raw = wrap(stream, remoteAddr, 'outbound')
      try {
        return await components.upgrader.upgradeOutbound(raw, { signal })
      } catch (error) {
        raw.abort(error as Error)
        throw error
      }
    },
  }
}

class StreamConnection extends AbstractMultiaddrConnection {
  readonly #stream: Duplex

  constructor(stream: Duplex, init: ConstructorParameters<typeof AbstractMultiaddrConnection>[0]) {
    super(init)
    this.#stream = stream
    stream.on('data', (bytes: Buffer) => this.onData(bytes))
    stream.on('drain', () => this.safeDispatchEvent('drain'))
    stream.on('error', (error) => this.abort(error))
    stream.once('end', () => void this.sendClose())
    stream.once('close', () => this.onTransportClosed())
    stream.resume()
  }

  sendData(data: Parameters<AbstractMultiaddrConnection['sendData']>[0]): SendResult {
    // Noise passes a message's length and body separately, which would be two packets.
    return { sentBytes: data.byteLength, canSendMore: this.#stream.write(data.subarray()) }
  }

  async sendClose(): Promise<void> {
    this.#stream.end(() => this.#stream.destroy())
  }

  sendReset(): void {
    this.#stream.destroy()
  }

  sendPause(): void {
    this.#stream.pause()
  }

  sendResume(): void {
    this.#stream.resume()
  }
}
