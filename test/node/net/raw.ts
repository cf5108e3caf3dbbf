// A peer that may violate the protocol: a bare libp2p instance, with any key, that sends whatever a
// test specifies.

import type { Connection, Stream } from '@libp2p/interface'
import { createLibp2p } from 'libp2p'
import { stackOf } from '../../../node/net/assemble.ts'
import type { Member } from '../../../node/net/interface.ts'
import { peerIdOfKey, privateKeyOfSeed } from '../../../node/net/keys.ts'
import { addressOf } from '../../../node/net/members.ts'
import { openPipe, type Pipe } from '../../../node/net/pipe.ts'
import type { Context } from '../../harness.ts'
import { networkKeyOf, patientBounds, seedOf } from './site.ts'

export interface Raw {
  dial(target: Member): Promise<Connection>
  open(target: Member, protocol: string): Promise<{ stream: Stream; pipe: Pipe }>
  /** Responds to every stream of `protocol` with these frames, regardless of the request. */
  serve(protocol: string, frames: readonly Uint8Array[]): Promise<Omit<Member, 'site'>>
}

export async function startRaw(ctx: Context, keyName: string): Promise<Raw> {
  const privateKey = privateKeyOfSeed(seedOf(keyName))
  const listen = ['/ip4/127.0.0.1/tcp/0']
  const stack = stackOf(patientBounds)
  const libp2p = await createLibp2p({ ...stack, privateKey, addresses: { listen } })
  ctx.after(() => libp2p.stop())
  const dial = (target: Member): Promise<Connection> => {
    const peerId = peerIdOfKey(target.networkKey)
    return libp2p.dial(target.addresses.map((address) => addressOf(address, peerId)))
  }
  return {
    dial,
    async open(target, protocol) {
      const connection = await dial(target)
      const stream = await connection.newStream(protocol)
      return { stream, pipe: openPipe(stream, patientBounds) }
    },
    async serve(protocol, frames) {
      const serveOne = (stream: Stream): void => {
        const pipe = openPipe(stream, patientBounds)
        void (async () => {
          for (const frame of frames) await pipe.write(frame)
        })().catch(() => undefined)
      }
      await libp2p.handle(protocol, serveOne, { force: true })
      const addresses = libp2p.getMultiaddrs().map((address) => address.toString())
      return { networkKey: networkKeyOf(keyName), addresses }
    },
  }
}

/** Resolves when the other side has ended the stream. */
export function streamOver(pipe: Pipe): Promise<void> {
  return new Promise((resolve) => {
    if (pipe.closed.aborted) resolve()
    else pipe.closed.addEventListener('abort', () => resolve(), { once: true })
  })
}
