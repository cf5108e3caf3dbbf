// The messages between `gridnode sites connect` and the `gridnode start --attached` that it runs by
// ssh [CONNECT-1]. The site first prints `marker`, and sends nothing more until it receives a frame.
//
// Invariant: both ends send pings, and close a connection that stays silent, because ssh does not
// notice for hours that a laptop is asleep.

import type { Duplex } from 'node:stream'
import { readFrames } from '../../../../node/web/session.ts'
import { frameHeaderBytes, sessionBounds } from '../../../../protocol/rules/jobs/session-frames.ts'

export const marker = 'gridnode-attached/1\n'

/** The error of either end if the other one does not begin as expected. */
export const otherVersion =
  'the laptop and the cluster have different versions of gridnode; upgrade the older one'

export interface Hello {
  readonly kind: 'hello'
  readonly site: string
  /** Absent until the site has joined. */
  readonly federation?: string | undefined
  readonly ownSites: readonly string[]
}

/** Creates the site unless it exists, and starts it. It is sent again when `sites` grows. */
export interface Setup {
  readonly kind: 'setup'
  /** The name for a new site. */
  readonly site: string
  /** The user's sites, including this one. */
  readonly sites: readonly string[]
  /** Whether a site that is in no federation creates one. */
  readonly isFounder: boolean
  /** Whether a user can answer a prompt. */
  readonly canAsk: boolean
  /** Each is `key=value`. */
  readonly settings: readonly string[]
}

/** A message of an unknown kind is ignored. */
export type Message =
  /** The laptop's first message, to which the site responds with `found` or `error`. */
  | { readonly kind: 'inspect' }
  /** `site` is absent if the host has none. The laptop continues with `setup` or `remove`. */
  | {
      readonly kind: 'found'
      readonly site?: string | undefined
      readonly federation?: string | undefined
    }
  | Setup
  | { readonly kind: 'remove'; readonly isForced: boolean }
  | { readonly kind: 'removed' }
  | { readonly kind: 'progress'; readonly message: string; readonly isWarning?: boolean }
  | {
      readonly kind: 'prompt'
      readonly id: string
      readonly text: string
      readonly choices?: readonly string[]
    }
  | { readonly kind: 'answer'; readonly id: string; readonly text: string }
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

/** Returns undefined if a field that the recipient reads has the wrong type. */
export function parseMessage(text: string): Message | undefined {
  try {
    const message = JSON.parse(text) as Message
    const areStrings = (list: unknown): boolean =>
      Array.isArray(list) && list.every((one) => typeof one === 'string')
    return stringsOf(message).every(areStrings) ? message : undefined
  } catch {
    return undefined
  }
}

function stringsOf(one: Message): unknown[] {
  if (one.kind === 'hello') return [[one.site, one.federation ?? ''], one.ownSites]
  if (one.kind === 'found') return [[one.site ?? '', one.federation ?? '']]
  if (one.kind === 'setup') return [[one.site], one.sites, one.settings]
  if (one.kind === 'prompt') return [[one.id, one.text], one.choices ?? []]
  if (one.kind === 'answer') return [[one.id, one.text]]
  if (one.kind === 'progress' || one.kind === 'error') return [[one.message]]
  return one.kind === 'sites' ? [one.sites] : []
}
