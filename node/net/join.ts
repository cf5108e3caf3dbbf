// Sends a join request to a sponsor, from a site that is not a member yet. A temporary libp2p node
// is created for this one request.

import { createLibp2p } from 'libp2p'
import { assert } from '../../protocol/base/assert.ts'
import { limits } from '../../protocol/base/limits.ts'
import { clock } from '../system/clock.ts'
import { codeOf, Failure, messageOf } from '../system/failure.ts'
import { orAborted } from '../system/waiting.ts'
import { stackOf, transportsOf } from './assemble.ts'
import { openDialer } from './dial.ts'
import { sendRequest } from './exchange.ts'
import { failure } from './failure.ts'
import type { JoinOptions } from './interface.ts'
import { peerIdOfKey, privateKeyOfSeed } from './keys.ts'
import { netBounds } from './limits.ts'
import { addressOf } from './members.ts'
import { streamUpgraderOf } from './routes/stream-connection.ts'

export function joinProtocol(federation: string): string {
  return `/gridnode/${federation}/join/1`
}

/**
 * Dials the sponsor, verifies that it has `sponsorKey`, and sends the request once.
 *
 * @throws Failure `down` (no address responded), `no_tunnel`, `proxy`, `timeout`, `refused:<code>` (by the sponsor) or
 * `broken`
 */
export async function joinVia(options: JoinOptions): Promise<string> {
  const { request, timeoutMs } = options
  assert(
    Buffer.byteLength(request) <= netBounds.joinRequestBytes,
    'a join request must not exceed joinRequestBytes',
  )
  const sponsor = peerIdOfKey(options.sponsorKey)
  const addresses = options.addresses.map((address) => addressOf(address, sponsor))
  const privateKey = privateKeyOfSeed(options.networkSecret)
  const signal = clock.deadline(timeoutMs)
  const libp2p = await createLibp2p({
    ...stackOf(netBounds),
    privateKey,
    services: { transports: transportsOf, streams: streamUpgraderOf },
  })
  try {
    const connection = await connect()
    const protocol = joinProtocol(options.federation)
    const stream = await connection.newStream(protocol, { signal })
    const response = sendRequest(stream, request, {
      bounds: netBounds,
      responseBytesMax: limits.messageBytes,
      signal,
    })
    return await orAborted(response, signal)
  } catch (error) {
    if (signal.aborted) {
      throw failure('timeout', `the sponsor did not respond within ${timeoutMs} ms`, error)
    }
    if (codeOf(error) !== '') throw error
    const hint = 'check that it belongs to this federation and accepts join requests'
    throw failure('broken', `connected to the sponsor but cannot send the request: ${hint}`, error)
  } finally {
    await libp2p.stop()
  }

  async function connect() {
    const { transports, streams } = libp2p.services
    const dialer = openDialer(transports, netBounds, { streams, proxy: options.proxy })
    const target = { id: sponsor.toString(), addresses, url: options.url }
    try {
      return await dialer.dial(target, signal)
    } catch (error) {
      const tunnel = dialer.failureOf(target.id)
      if (tunnel) throw new Failure(tunnel.code, tunnel.message, error)
      const tried = [...options.addresses, ...(options.url ? [options.url] : [])].join(', ')
      throw failure('down', `the sponsor is unreachable at ${tried}: ${messageOf(error)}`, error)
    }
  }
}
