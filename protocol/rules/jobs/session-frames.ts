// Encodes, signs and parses the frames of a streamed session in a running task [STREAM-1]. A frame
// is a one-byte kind, a four-byte length (big-endian) and a body.
//
// After the request, the body of each frame from the user starts with a signature. It covers the
// request and the frame's offset in the stream, so a site in between cannot add, repeat, reorder or
// omit a frame, or move it to another session.

import { sha256Hex, sign, verify, type KeyPair } from '../../base/crypto.ts'
import { decode, encode } from '../../base/encoding.ts'
import { limits } from '../../base/limits.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import {
  integer,
  literal,
  openRecord,
  optional,
  shaped,
  text,
  trancheId,
  union,
  type Shaped,
} from '../../base/shape.ts'
import { requestBytesMax } from './request.ts'
import { assignmentNoteShape } from './users/assignment.ts'
import { vouchesShape } from './users/vouch.ts'

export const sessionBounds = {
  /** The largest body of a data frame, without its signature. */
  dataBytes: 256 * 1024,
  /** Data that may be unacknowledged in each direction. */
  windowBytes: 2 * 1024 * 1024,
  /** The host sends a ping at this interval. Either end closes a session that stays silent. */
  pingMs: 20_000,
  silenceMs: 60_000,
  perTask: 32,
  /** Does not apply to the host's own users. */
  perHome: 256,
  perHost: 512,
} as const

/**
 * [STREAM-2] Returns whether a user who holds `own` of the `used` sessions may open another. The
 * share shrinks as the limit approaches, so the last sessions go to users who have none.
 */
export function isWithinShare(count: {
  readonly own: number
  readonly used: number
  readonly limit: number
}): boolean {
  return count.own < count.limit - count.used
}

const note = text({ bytesMax: requestBytesMax })
const detail = text({ bytesMax: 4_096 })
const dimension = integer({ min: 0, max: 10_000 })

const controlShape = union('kind', {
  /** From the user to the job's home: the signed `exec` request. */
  request: openRecord({ kind: literal('request'), note }),
  /** From the home to the host. `vouches` tie the request's key to the job's key [LOGIN-4]. */
  start: openRecord({
    kind: literal('start'),
    note,
    tranche: trancheId(),
    task: integer({ min: 0, max: limits.taskNumberMax }),
    vouches: vouchesShape,
    /** [ASSIGN-1] For another user than the owner. `vouches` then lead to the key of this note. */
    assignment: optional(assignmentNoteShape),
  }),
  started: openRecord({ kind: literal('started') }),
  refused: openRecord({
    kind: literal('refused'),
    code: text({ bytesMax: 64, pattern: /^[a-z_]+$/ }),
    detail,
  }),
  /** The total number of data bytes that the sender of this frame has consumed. */
  ack: openRecord({
    kind: literal('ack'),
    bytes: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
  }),
  /** The user responds with an `ack`. */
  ping: openRecord({ kind: literal('ping') }),
  resize: openRecord({ kind: literal('resize'), rows: dimension, columns: dimension }),
  /** End of input. */
  end: openRecord({ kind: literal('end') }),
  /** `detail` is the standard error of a process that forwards a port. */
  exit: openRecord({ kind: literal('exit'), code: integer({ min: 0, max: 255 }), detail }),
})

export type SessionFrame =
  | Shaped<typeof controlShape>
  | { readonly kind: 'data'; readonly bytes: Uint8Array }
  | { readonly kind: 'stderr'; readonly bytes: Uint8Array }

export interface FrameRefusal {
  readonly reason: 'malformed' | 'bad_signature'
  readonly detail: string
}

/** Identifies the place of a signed frame. */
interface FramePosition {
  /** The SHA-256 of the session's request, in hexadecimal. */
  readonly session: string
  /** The total length of the signed frames before this one. */
  readonly offset: number
}

export const frameHeaderBytes = 5
const signatureBytes = 64
const bodyBytesMax = sessionBounds.dataBytes + signatureBytes
const kinds = { control: 1, data: 2, stderr: 3 } as const

export function firstPosition(request: string): FramePosition {
  return { session: sha256Hex(request), offset: 0 }
}

export function encodeFrame(
  frame: SessionFrame,
  signing?: FramePosition & { readonly key: KeyPair },
): Uint8Array {
  const isRaw = frame.kind === 'data' || frame.kind === 'stderr'
  const kind = isRaw ? kinds[frame.kind] : kinds.control
  const body = isRaw ? frame.bytes : new TextEncoder().encode(encode(frame))
  const start = frameHeaderBytes + (signing ? signatureBytes : 0)
  const bytes = new Uint8Array(start + body.length)
  bytes[0] = kind
  new DataView(bytes.buffer).setUint32(1, bytes.length - frameHeaderBytes)
  if (signing) bytes.set(sign(signing.key, signedText(signing, kind, body)), frameHeaderBytes)
  bytes.set(body, start)
  return bytes
}

/** Returns the length of the frame that starts with this header, including the header. */
export function frameLength(header: Uint8Array): Outcome<number, FrameRefusal> {
  if (header.length < frameHeaderBytes) return malformed('incomplete frame header')
  const bytes = new DataView(header.buffer, header.byteOffset).getUint32(1)
  return bytes <= bodyBytesMax
    ? ok(frameHeaderBytes + bytes)
    : malformed(`frame of ${bytes} bytes exceeds the limit of ${bodyBytesMax}`)
}

/** Parses one complete frame. With `signed`, the frame must have a valid signature. */
export function parseFrame(
  bytes: Uint8Array,
  signed?: FramePosition & { readonly publicKey: Uint8Array },
): Outcome<SessionFrame, FrameRefusal> {
  const length = frameLength(bytes)
  if (!length.ok) return length
  if (length.value !== bytes.length) return malformed('the frame differs from its stated length')
  const kind = bytes[0]!
  const start = frameHeaderBytes + (signed ? signatureBytes : 0)
  const body = bytes.subarray(start)
  const signature = bytes.subarray(frameHeaderBytes, start)
  if (signed && !verify(signed.publicKey, signedText(signed, kind, body), signature)) {
    const detail = `the input at offset ${signed.offset} is not signed by the session's user`
    return refuse({ reason: 'bad_signature', detail })
  }
  if (kind === kinds.data) return ok({ kind: 'data', bytes: body })
  if (kind === kinds.stderr) return ok({ kind: 'stderr', bytes: body })
  if (kind !== kinds.control) return malformed(`unknown frame kind ${kind}`)
  const value = decode(new TextDecoder().decode(body), { bytesMax: bodyBytesMax })
  const frame = value.ok ? shaped(controlShape, value.value) : value
  return frame.ok ? frame : malformed(frame.refusal.detail)
}

/** A signed note ends in a newline and this message does not, so neither can pass for the other. */
function signedText(
  { session, offset }: FramePosition,
  kind: number,
  body: Uint8Array,
): Uint8Array {
  const digest = sha256Hex(body)
  return new TextEncoder().encode(`gridnode/session/1\n${session}\n${offset}\n${kind}\n${digest}`)
}

function malformed(detail: string): Outcome<never, FrameRefusal> {
  return refuse({ reason: 'malformed', detail })
}
