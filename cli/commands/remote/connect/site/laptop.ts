// The site's end of the connection to `gridnode sites connect`: receives its requests, and shows
// progress and prompts to the user there.

import { duplexOf } from '../duplex.ts'
import { marker, openWire, otherVersion, type Message, type Wire } from '../wire.ts'

type Request = Extract<Message, { kind: 'inspect' | 'setup' | 'remove' }>

export interface Laptop {
  readonly wire: Wire
  /** Resolves to the next request. The first one is `inspect`. */
  request(): Promise<Request>
  readonly report: (message: string) => void
  readonly warn: (message: string) => void
  /** Resolves to undefined if the laptop has no terminal. */
  ask(id: string, text: string, choices?: readonly string[]): Promise<string | undefined>
}

/** This many are remembered, so that a restart of the daemon does not repeat them. */
const warningsMax = 100

export function openLaptop(listeners: Parameters<typeof openWire>[1]): Laptop {
  /** A later request replaces one that has not been read. */
  let unread: Request | undefined
  let arrival = Promise.withResolvers<void>()
  const prompts = new Map<string, PromiseWithResolvers<string>>()
  const warnings = new Set<string>()
  let [isFirst, canAsk] = [true, false]
  function onMessage(message: Message): void {
    const { kind } = message
    if (kind === 'setup') canAsk = message.canAsk
    // The laptop itself responds to the prompt of a removal.
    if (kind === 'remove') canAsk = true
    if (isFirst && kind !== 'inspect') {
      wire.send({ kind: 'error', message: otherVersion, isFinal: true })
      listeners.onClose(otherVersion)
    } else if (kind === 'inspect' || kind === 'setup' || kind === 'remove') {
      unread = message
      arrival.resolve()
    } else if (kind === 'answer') {
      prompts.get(message.id)?.resolve(message.text.trim())
      prompts.delete(message.id)
    } else listeners.onMessage(message)
    isFirst = false
  }
  // The terminal's listener would exit without releasing the site's lock.
  process.stdout.removeAllListeners('error').on('error', () => listeners.onClose('write failed'))
  process.stdout.write(marker)
  const stream = duplexOf({ readable: process.stdin, writable: process.stdout })
  const wire = openWire(stream, { ...listeners, onMessage })
  return {
    wire,
    async request() {
      await arrival.promise
      arrival = Promise.withResolvers()
      return unread!
    },
    report: (message) => wire.send({ kind: 'progress', message }),
    warn(message) {
      if (!warnings.has(message)) wire.send({ kind: 'progress', message, isWarning: true })
      if (warnings.add(message).size > warningsMax) warnings.clear()
    },
    async ask(id, text, choices) {
      while (canAsk) {
        // A prompt outlasts a restart of the daemon.
        if (!prompts.has(id)) {
          prompts.set(id, Promise.withResolvers())
          wire.send({ kind: 'prompt', id, text, ...(choices && { choices }) })
        }
        const line = await prompts.get(id)!.promise
        const answer = choices
          ? choices.find((one) => line && one.startsWith(line.toLowerCase()))
          : line
        if (answer !== undefined) return answer
      }
      return undefined
    },
  }
}
