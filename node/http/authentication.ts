// Defines how a listener authenticates requests, and implements it for the Unix sockets. The web
// console's implementation is in node/console/.

import type { IncomingMessage } from 'node:http'
import { ok, type Outcome } from '../../protocol/base/outcome.ts'
import type { Caller } from './caller.ts'
import type { ApiRefusal } from './refusal.ts'

/** A static file of the console, ready to send. */
export interface PageFile {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly body: Uint8Array
}

/** An authenticated request to an endpoint. `url` may differ from the requested URL. */
export interface Admitted {
  readonly url: string
  readonly caller: Caller
  /** For an anonymous caller: why it was not authenticated, if the route requires a login. */
  readonly loginRefusal?: ApiRefusal
  /** The client's IP address, if it is known. */
  readonly address?: string
}

export interface Gate {
  /** Headers to send with every response. */
  readonly headers: Readonly<Record<string, string>>
  /** Whether anonymous clients can connect. They may then use at most half of the connections. */
  readonly isPublic: boolean
  admit(request: IncomingMessage): Outcome<Admitted | PageFile, ApiRefusal>
  /**
   * Calls `onEnded` when the key of an admitted caller is revoked, expires or loses its role, until
   * the result is disposed. Returns undefined for a caller without a key.
   */
  watch(caller: Caller, onEnded: () => void): Disposable | undefined
}

/** Returns the gate of a Unix socket, whose file mode restricts who can connect. */
export function socketGate({
  isAdmin,
  watch,
}: { readonly isAdmin: boolean } & Pick<Gate, 'watch'>): Gate {
  return {
    watch,
    headers: {},
    isPublic: false,
    admit({ method = '', url = '', headers }) {
      const { 'x-gridnode-user': name, 'x-gridnode-caller': header } = headers
      const isValidName = typeof name === 'string' && /^[\w.@-]{1,64}$/.test(name)
      const caller: Caller = {
        via: 'socket',
        isAdmin,
        claimedName: isValidName ? name : 'somebody',
        ...(typeof header === 'string' && { signed: { header, target: `${method} ${url}` } }),
      }
      return ok({ url, caller })
    },
  }
}
