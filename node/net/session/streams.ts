// Opens and accepts the streams of sessions [STREAM-1]. They use the transfer connection, so that a
// busy session does not delay messages.

import type { Duplex } from 'node:stream'
import type { Libp2p } from '@libp2p/interface'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { sessionBounds } from '../../../protocol/rules/jobs/session-frames.ts'
import type { Counters } from '../../system/counters.ts'
import { messageOf } from '../../system/failure.ts'
import { failure } from '../failure.ts'
import type { SessionStreams } from '../interface.ts'
import type { NetBounds } from '../limits.ts'
import type { Members } from '../members.ts'
import type { BulkPool } from '../transfer/bulk.ts'
import type { Traffic } from '../transfer/traffic.ts'
import { sessionStream } from './duplex.ts'

interface SessionParts {
  readonly members: Members
  readonly bulk: BulkPool
  readonly traffic: Traffic
  readonly bounds: NetBounds
  readonly counters: Counters
}

/** More than a host grants one home, so that the user sees the host's refusal. */
export const sessionStreamsPerPeer = 2 * sessionBounds.perHome

export async function openSessionStreams(
  libp2p: Pick<Libp2p, 'handle'>,
  federation: string,
  parts: SessionParts,
): Promise<SessionStreams> {
  const { members, bulk, counters } = parts
  const protocol = `/gridnode/${federation}/session/1`
  let accept: ((from: SiteName, stream: Duplex) => void) | undefined
  await libp2p.handle(
    protocol,
    (stream, connection) => {
      const from = members.byId(connection.remotePeer.toString())
      if (from && accept) return accept(from.site, sessionStream(stream, parts))
      counters.add('streamsRefused')
      stream.abort(failure('refused', from ? 'the daemon is starting' : 'not a member'))
    },
    { maxInboundStreams: 2 * sessionStreamsPerPeer, maxOutboundStreams: sessionStreamsPerPeer },
  )
  return {
    onIncoming: (handler) => void (accept = handler),
    async open(to, signal) {
      const peer = members.bySite(to)
      if (!peer) throw failure('unknown-site', `${to} is not a member of the federation`)
      const { connection, release } = await bulk.acquire(peer, signal)
      try {
        const stream = await connection.newStream(protocol, { signal })
        return sessionStream(stream, parts).once('close', release)
      } catch (cause) {
        release()
        throw failure('broken', `cannot open a stream: ${messageOf(cause)}`, cause)
      }
    },
  }
}
