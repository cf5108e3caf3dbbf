// Keeps the tickets that connections present at the site's port after the byte `R` [ROUTE-1]. They
// exist only in memory, and are never logged.

import type { Duplex } from 'node:stream'
import { toHex } from '../../../protocol/base/crypto.ts'
import { clock } from '../../system/clock.ts'
import { entropy } from '../../system/entropy.ts'
import { failure } from '../failure.ts'
import { relayTicketBytes } from './preamble.ts'

interface IssuedTicket {
  /** In hexadecimal. */
  readonly ticket: string
  /** The connection that presented it. Rejects if it expired or was canceled. */
  readonly presented: Promise<Duplex>
  /** Invalidates the ticket, and closes its connection if there is one. */
  cancel(): void
}

export interface Tickets {
  /** [RELAY-1] Issues a ticket that is valid once. */
  issue(): IssuedTicket
  /** Accepts a ticket any number of times, until the returned function is called. */
  allow(ticket: string, onConnection: (stream: Duplex) => void): () => void
  /** Returns false if the ticket is not valid. */
  present(ticket: string, stream: Duplex): boolean
}

export function openTickets(validMs: number): Tickets {
  const valid = new Map<string, (stream: Duplex) => void>()
  const allow: Tickets['allow'] = (ticket, onConnection) => {
    valid.set(ticket, onConnection)
    return () => {
      if (valid.get(ticket) === onConnection) valid.delete(ticket)
    }
  }
  return {
    allow,
    issue() {
      const ticket = toHex(entropy.randomBytes(relayTicketBytes))
      const { promise, resolve, reject } = Promise.withResolvers<Duplex>()
      promise.catch(() => undefined)
      let connection: Duplex | undefined
      const invalidate = allow(ticket, (stream) => {
        invalidate()
        expiry.stop()
        resolve((connection = stream))
      })
      const cancel = (): void => {
        invalidate()
        expiry.stop()
        connection?.destroy()
        reject(failure('timeout', 'the ticket was not used in time'))
      }
      const expiry = clock.after(validMs, cancel)
      return { ticket, presented: promise, cancel }
    },
    present(ticket, stream) {
      const onConnection = valid.get(ticket)
      onConnection?.(stream)
      return onConnection !== undefined
    },
  }
}
