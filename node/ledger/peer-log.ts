// Serves this site's Merkle log to other members over the peer network, one file per request, with
// tlog-tiles paths. Also defines the wire format for both sides:
//
// - header: `{"kind":"gridnode/v1/log","path":"tile/0/000"}`
// - response: a byte 1 followed by the file, or a single byte 0 if the file does not exist
//
// Invariants: each member is rate-limited, and the number of files in memory is bounded regardless
// of the number of readers.

import { decode, encode } from '../../protocol/base/encoding.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { literal, record, shaped, text } from '../../protocol/base/shape.ts'
import { openRate } from '../net/rate.ts'
import { StoreError } from '../store/store-error.ts'
import type { LiveLog } from './live-log.ts'

const kind = 'gridnode/v1/log'
const headerStart = `{"kind":"${kind}",`
const headerBytesMax = 256
const headerShape = record({ kind: literal(kind), path: text({ bytesMax: 128 }) })

export const filePresent = 1
export const fileAbsent = 0

export interface PeerLogBounds {
  readonly filesPerMinute: number
  readonly bytesPerMinute: number
  /** Maximum number of files being read or sent concurrently, across all members. */
  readonly inWorkMax: number
}

/** These limits allow an audit of a million entries in about two minutes. */
const peerLogBounds: PeerLogBounds = {
  filesPerMinute: 6_000,
  bytesPerMinute: 1024 * 1024 * 1024,
  inWorkMax: 32,
}

export interface PeerLog {
  /** Whether a bulk stream with this header requests a log file. */
  handles(header: string): boolean
  /**
   * Streams the response. Throws an error whose code is sent to the peer: `malformed`, `busy`,
   * `quarantined`, `too-large`, `internal`.
   */
  serve(from: SiteName, header: string): AsyncGenerator<Uint8Array, void, undefined>
}

export function logHeader(path: string): string {
  return encode({ kind, path })
}

export function openPeerLog(
  log: Pick<LiveLog, 'file'>,
  bounds: Partial<PeerLogBounds> = {},
): PeerLog {
  const { filesPerMinute, bytesPerMinute, inWorkMax } = { ...peerLogBounds, ...bounds }
  const files = openRate(filesPerMinute, limits.sitesMax)
  const bytes = openRate(bytesPerMinute, limits.sitesMax)
  let active = 0
  return {
    handles: (header) => header.startsWith(headerStart),
    async *serve(from, header) {
      const decoded = decode(header, { bytesMax: headerBytesMax })
      const request = decoded.ok ? shaped(headerShape, decoded.value) : decoded
      if (!request.ok) throw peerError('malformed', request.refusal.detail)
      if (!files.allow(from)) throw peerError('busy', 'ledger file rate limit exceeded; slow down')
      if (active >= inWorkMax)
        throw peerError('busy', 'too many concurrent ledger reads; try again')
      active += 1
      try {
        const file = await fileOf(log, request.value.path)
        if (file && !bytes.allow(from, file.length)) {
          throw peerError('busy', 'ledger byte rate limit exceeded; slow down')
        }
        yield Uint8Array.of(file ? filePresent : fileAbsent)
        if (file) yield file
      } finally {
        active -= 1
      }
    },
  }
}

async function fileOf(log: Pick<LiveLog, 'file'>, path: string): Promise<Uint8Array | undefined> {
  try {
    return (await log.file(path))?.bytes
  } catch (error) {
    if (error instanceof StoreError && error.code === 'QUARANTINE') {
      throw peerError('quarantined', 'this site is not publishing a checkpoint at present')
    }
    if (error instanceof StoreError && error.code === 'EARLY')
      throw peerError('busy', error.message)
    throw error
  }
}

/** Creates an error that is sent to the peer. */
function peerError(code: string, message: string): Error {
  return Object.assign(new Error(message), { code })
}
