// Dials members. The addresses of one member are tried at the same time, each a moment after the
// one before. So an address that swallows packets does not delay the others. The address that
// worked last is tried first.
//
// libp2p's dial queue is not used. It tries addresses one after another, merges two dials to one
// peer, and counts the time in the queue towards the timeout. Here the timeout begins with the
// first socket.

import type { Connection } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { limits } from '../../protocol/base/limits.ts'
import { clock, type Timer } from '../system/clock.ts'
import { messageOf } from '../system/failure.ts'
import { failure } from './failure.ts'
import type { NetBounds } from './limits.ts'

/** The part of libp2p's transports that is used here. */
export interface Transports {
  listening(): readonly Multiaddr[]
  dial(
    address: Multiaddr,
    options: {
      readonly signal: AbortSignal
      onProgress(event: { readonly type: string }): void
    },
  ): Promise<Connection>
}

/** The addresses contain the peer id, so the dial fails if another peer answers. */
export interface Target {
  readonly id: string
  readonly addresses: readonly Multiaddr[]
}

export type Dial = (peer: Target, signal: AbortSignal) => Promise<Connection>

export function openDialer(transports: Transports, bounds: NetBounds): Dial {
  const slots = openSlots(bounds.dialsAtOnce)
  const worked = new Map<string, string>()
  return async (peer, signal) => {
    const release = await slots.acquire(signal)
    try {
      const last = worked.get(peer.id)
      const isLast = (address: Multiaddr): boolean => address.toString() === last
      const addresses = [
        ...peer.addresses.filter(isLast),
        ...peer.addresses.filter((one) => !isLast(one)),
      ]
      const won = await firstOf(transports, { addresses, bounds, signal })
      worked.delete(peer.id)
      worked.set(peer.id, won.address.toString())
      const [oldest = ''] = worked.keys()
      if (worked.size > limits.sitesMax) worked.delete(oldest)
      return won.connection
    } finally {
      release()
    }
  }
}

interface Slots {
  /** Waits for a slot. The result releases it. */
  acquire(signal: AbortSignal): Promise<() => void>
}

function openSlots(most: number): Slots {
  let free = most
  const waiting = new Set<() => void>()
  const release = (): void => {
    const [next] = waiting
    if (!next) {
      free += 1
      return
    }
    waiting.delete(next)
    next()
  }
  return {
    async acquire(signal) {
      signal.throwIfAborted()
      if (free > 0) {
        free -= 1
        return release
      }
      const turn = Promise.withResolvers<void>()
      const onTurn = (): void => turn.resolve()
      const giveUp = (): void => {
        // After its turn has come the caller has the slot, and releases it.
        if (waiting.delete(onTurn)) turn.reject(signal.reason)
      }
      waiting.add(onTurn)
      signal.addEventListener('abort', giveUp, { once: true })
      try {
        await turn.promise
      } finally {
        signal.removeEventListener('abort', giveUp)
      }
      return release
    },
  }
}

interface Won {
  readonly connection: Connection
  readonly address: Multiaddr
}

/** The first encrypted connection to the right peer. The other attempts are aborted. */
async function firstOf(
  transports: Transports,
  {
    addresses,
    bounds,
    signal,
  }: {
    readonly addresses: readonly Multiaddr[]
    readonly bounds: NetBounds
    readonly signal: AbortSignal
  },
): Promise<Won> {
  const result = Promise.withResolvers<Won>()
  const over = new AbortController()
  const all = AbortSignal.any([signal, over.signal, clock.deadline(bounds.dialMs)])
  const waiting = [...addresses]
  const reasons: string[] = []
  let next: Timer | undefined
  let underWay = 0

  function tryNext(): void {
    next?.stop()
    const address = all.aborted ? undefined : waiting.shift()
    if (address) {
      next = clock.after(bounds.nextAddressMs, tryNext)
      void attempt(address)
    } else if (underWay === 0) {
      const tried = reasons.join('; ') || 'it has no address'
      result.reject(failure('down', `not reached: ${tried}`, all.reason))
    }
  }

  async function attempt(address: Multiaddr): Promise<void> {
    underWay += 1
    // The socket keeps this signal for its whole life, so the signal must not fire later.
    const own = new AbortController()
    const giveUp = (): void => own.abort(all.reason)
    all.addEventListener('abort', giveUp, { once: true })
    try {
      const connection = await transports.dial(address, {
        signal: own.signal,
        onProgress({ type }) {
          // A peer answers at this address, but may be busy. The other addresses wait longer.
          if (type !== 'upgrader:encrypt-outbound-connection' || all.aborted) return
          next?.stop()
          next = clock.after(bounds.connectMs, tryNext)
        },
      })
      if (over.signal.aborted) {
        connection.abort(failure('aborted', 'another address was faster'))
        return
      }
      all.removeEventListener('abort', giveUp)
      over.abort(failure('aborted', 'another address was faster'))
      result.resolve({ connection, address })
    } catch (error) {
      reasons.push(messageOf(error))
    } finally {
      all.removeEventListener('abort', giveUp)
      underWay -= 1
      if (!over.signal.aborted) tryNext()
    }
  }

  tryNext()
  try {
    return await result.promise
  } finally {
    next?.stop()
  }
}
