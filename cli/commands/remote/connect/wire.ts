// The messages between `gridnode sites connect` and the `gridnode start --attached` that it runs by
// ssh [CONNECT-1]. The site first prints `marker`, and sends nothing more until it receives a frame.
//
// Invariant: both ends send pings, and close a connection that stays silent, because ssh does not
// notice for hours that a laptop is asleep.

import type { Duplex } from 'node:stream'
import { readFrames } from '../../../../node/web/session.ts'
import { frameHeaderBytes, sessionBounds } from '../../../../protocol/rules/jobs/session-frames.ts'

export const marker = 'gridnode-attached/1\n'

export interface Hello {
  readonly kind: 'hello'
  readonly site: string
  /** Absent until the site has joined. */
  readonly federation?: string | undefined
  readonly ownSites: readonly string[]
}

/** A message of an unknown kind is ignored. */
export type Message =
  | Hello
  | { readonly kind: 'up'; readonly federation: string }
  /** `isFinal`: another attempt would fail too. */
  | { readonly kind: 'error'; readonly message: string; readonly isFinal: boolean }
  /** Requests a token for `site`, and carries it back and on to that site. */
  | { readonly kind: 'invite'; readonly site: string }
  | { readonly kind: 'token'; readonly site: string; readonly token: string }
  /** The sites that are connected. */
  | { readonly kind: 'sites'; readonly sites: readonly string[] }
  | { readonly kind: 'ping' }

export interface Wire {
  send(message: Message): void
  /** `site` is the other end of the channel: the recipient of a site's frame, or else its sender. */
  sendChannel(site: string, frame: Uint8Array): void
  /** Stops reading and writing, without calling `onClose`. */
  stop(): void
}

interface Listeners {
  onMessage(message: Message): void
  onChannel(site: string, frame: Uint8Array): void
  onClose(why: string): void
}

const kinds = { message: 1, channel: 2 } as const

export function openWire(stream: Duplex, listeners: Listeners): Wire {
  let isOpen = true
  let silentPings = 0
  const write = (kind: number, ...parts: readonly Uint8Array[]): void => {
    if (!isOpen) return
    const frame = Buffer.concat([Buffer.alloc(frameHeaderBytes), ...parts])
    frame.writeUInt8(kind)
    frame.writeUInt32BE(frame.length - frameHeaderBytes, 1)
    // The windows of the channels bound what is buffered.
    stream.write(frame)
  }
  const close = (why: string): void => {
    if (!isOpen) return
    wire.stop()
    listeners.onClose(why)
  }
  const onFrame = (frame: Uint8Array): void => {
    silentPings = 0
    const body = Buffer.from(frame.buffer, frame.byteOffset, frame.length).subarray(
      frameHeaderBytes,
    )
    if (frame[0] === kinds.channel) {
      const end = 1 + (body[0] ?? 0)
      return listeners.onChannel(body.toString('latin1', 1, end), body.subarray(end))
    }
    const message = parseMessage(body.toString())
    if (message) listeners.onMessage(message)
    else close('received an invalid message')
  }
  const stopReading = readFrames(stream, onFrame, () => close('received an invalid frame'))
  const pings = setInterval(() => {
    silentPings += 1
    if (silentPings * sessionBounds.pingMs > sessionBounds.silenceMs) close('no response')
    else wire.send({ kind: 'ping' })
  }, sessionBounds.pingMs)
  for (const event of ['end', 'close', 'error']) stream.on(event, () => close('connection closed'))
  const wire: Wire = {
    send: (message) => write(kinds.message, Buffer.from(JSON.stringify(message))),
    sendChannel: (site, frame) =>
      write(kinds.channel, Buffer.from([site.length]), Buffer.from(site, 'latin1'), frame),
    stop() {
      isOpen = false
      clearInterval(pings)
      stopReading()
    },
  }
  return wire
}

function parseMessage(text: string): Message | undefined {
  try {
    const message = JSON.parse(text) as Message
    const areNames = (list: unknown): boolean =>
      Array.isArray(list) && list.every((name) => typeof name === 'string')
    if (message.kind === 'hello')
      return areNames([message.site]) && areNames(message.ownSites) ? message : undefined
    return message.kind !== 'sites' || areNames(message.sites) ? message : undefined
  } catch {
    return undefined
  }
}
