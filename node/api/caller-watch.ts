// Reports when the caller of a request in progress loses the access with which it was admitted
// [GATE-7]. All listeners use it.

import type { Gate } from '../http/authentication.ts'
import { unhandled, type Caller } from '../http/caller.ts'
import type { Services } from './services.ts'

export function callerWatch(node: Services): Gate['watch'] {
  return (caller, onEnded) => {
    const key = keyOf(node, caller)
    if (key === undefined) return undefined
    // A reload or a new login can take a role from a key that remains valid.
    const wasOperator = node.requests.isOperator(key)
    const hasRole = (): boolean =>
      (!wasOperator || node.requests.isOperator(key)) &&
      (caller.via !== 'browser' || node.logins.isCurrent(caller.viewer))
    return { [Symbol.dispose]: node.users.watchKey(key, onEnded, hasRole) }
  }
}

function keyOf({ users }: Services, caller: Caller): string | undefined {
  switch (caller.via) {
    case 'browser':
    case 'remote':
      return caller.viewer.key
    case 'socket': {
      // The signature need not be verified: a false claim can end only the caller's own request.
      const key = caller.signed?.header.split(' ', 2)[1]
      // With a revoked key, the caller has only the access of an unsigned request.
      return key !== undefined && !users.checkNotRevoked(key) ? key : undefined
    }
    case 'anonymous':
      return undefined
    default:
      return unhandled(caller)
  }
}
