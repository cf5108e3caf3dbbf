// Sends a request to join to a sponsor, from a site that is no member yet. The libp2p node for it
// lives only for this one question.

import { createLibp2p } from 'libp2p'
import { assert } from '../../protocol/base/assert.ts'
import { limits } from '../../protocol/base/limits.ts'
import { clock } from '../system/clock.ts'
import { codeOf, messageOf } from '../system/failure.ts'
import { stackOf, transportsOf } from './assemble.ts'
import { openDialer } from './dial.ts'
import { ask, orAborted } from './exchange.ts'
import { failure } from './failure.ts'
import type { JoinOptions } from './interface.ts'
import { peerIdOfKey, privateKeyOfSeed } from './keys.ts'
import { netBounds } from './limits.ts'
import { addressOf } from './members.ts'

export function joinProtocol(federation: string): string {
  return `/gridnode/${federation}/join/1`
}

/**
 * Dials the sponsor, checks that it has `sponsorKey`, and asks once.
 *
 * @throws Failure `down` (no address answered), `timeout`, `refused:<code>` (by the sponsor) or
 * `broken`
 */
export async function joinVia(options: JoinOptions): Promise<string> {
  const { request, timeoutMs } = options
  assert(Buffer.byteLength(request) <= netBounds.joinRequestBytes, 'a join request is small')
  const sponsor = peerIdOfKey(options.sponsorKey)
  const addresses = options.addresses.map((address) => addressOf(address, sponsor))
  const privateKey = privateKeyOfSeed(options.networkSecret)
  const signal = clock.deadline(timeoutMs)
  const libp2p = await createLibp2p({
    ...stackOf(netBounds),
    privateKey,
    services: { transports: transportsOf },
  })
  try {
    const connection = await dialled()
    const protocol = joinProtocol(options.federation)
    const stream = await connection.newStream(protocol, { signal })
    const bounds = { bounds: netBounds, answerBytesMax: limits.messageBytes, signal }
    return await orAborted(ask(stream, request, bounds), signal)
  } catch (error) {
    if (signal.aborted) {
      throw failure('timeout', `the sponsor did not answer within ${timeoutMs} ms`, error)
    }
    if (codeOf(error) !== '') throw error
    const hint = 'is it of this federation, and does it take requests to join?'
    throw failure('broken', `the sponsor was reached but not asked: ${hint}`, error)
  } finally {
    await libp2p.stop()
  }

  async function dialled() {
    try {
      const dial = openDialer(libp2p.services.transports, netBounds)
      return await dial({ id: sponsor.toString(), addresses }, signal)
    } catch (error) {
      const tried = options.addresses.join(', ')
      throw failure('down', `the sponsor is not reachable at ${tried}: ${messageOf(error)}`, error)
    }
  }
}
