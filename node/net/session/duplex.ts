// Presents the libp2p stream of a session [STREAM-1] as a Node.js stream. Sessions share the site's
// bandwidth limit with transfers.

import { Duplex } from 'node:stream'
import type { Stream } from '@libp2p/interface'
import { noteTransientBytes } from '../../web/transient-buffers.ts'
import { failure } from '../failure.ts'
import type { PeerTransfers } from '../interface.ts'
import type { NetBounds } from '../limits.ts'
import { openPipe } from '../pipe.ts'
import type { Traffic } from '../transfer/traffic.ts'

/** Keystrokes and acknowledgments do not wait for bandwidth. */
const unpacedBytesMax = 1_024
/** With the muxer's header and the cipher's tag, this fills exactly one Noise message. */
const sliceBytes = 65_535 - 12 - 16

/** The stream emits `close` in every case, and its errors need no listener. */
export function sessionStream(
  stream: Stream,
  { bounds, traffic }: { readonly bounds: NetBounds; readonly traffic: Traffic },
): Duplex {
  const pipe = openPipe(stream, bounds)
  const pace = async (direction: keyof PeerTransfers, bytes: number): Promise<void> => {
    noteTransientBytes(bytes)
    if (bytes > unpacedBytesMax) await traffic.pace(bytes, { direction, signal: pipe.closed })
  }
  const read = async (): Promise<void> => {
    const part = await pipe.readSome(bounds.fetchFrameBytes)
    if (part) await pace('received', part.length)
    duplex.push(part ?? null)
  }
  const write = async (bytes: Uint8Array): Promise<void> => {
    await pace('sent', bytes.length)
    for (let at = 0; at < bytes.length; at += sliceBytes) {
      await pipe.write(bytes.subarray(at, at + sliceBytes))
    }
  }
  const duplex: Duplex = new Duplex({
    allowHalfOpen: false,
    read: () => void read().catch((error: Error) => duplex.destroy(error)),
    write: (bytes: Uint8Array, _, written) => void write(bytes).then(() => written(), written),
    final: (finished) => void pipe.finish().then(() => finished(), finished),
    destroy(error, done) {
      pipe.abort(failure('aborted', 'the session has ended', error))
      done(error)
    },
  })
  return duplex.on('error', () => undefined)
}
