// Dials members. The addresses of a member are tried concurrently with staggered starts, so that an
// address that drops packets does not delay the others. The address that last worked is tried
// first.
//
// The libp2p dial queue is not used: it tries addresses sequentially, merges two dials to one peer,
// and counts queueing time toward the timeout. Here the timeout starts with the first socket.

import type { Connection } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { limits } from '../../protocol/base/limits.ts'
import { clock, type Timer } from '../system/clock.ts'
import { messageOf } from '../system/failure.ts'
import { failure } from './failure.ts'
import type { NetBounds } from './limits.ts'

/** The subset of the libp2p transport manager that is used here. */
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

/** The addresses contain the peer id, so the dial fails if a different peer responds. */
export interface Target {
  readonly id: string
  readonly addresses: readonly Multiaddr[]
}

export type Dial = (peer: Target, signal: AbortSignal) => Promise<Connection>

export function openDialer(transports: Transports, bounds: NetBounds): Dial {
  const slots = openSlots(bounds.dialsAtOnce)
  const lastWorking = new Map<string, string>()
  return async (peer, signal) => {
    const release = await slots.acquire(signal)
    try {
      const last = lastWorking.get(peer.id)
      const isLast = (address: Multiaddr): boolean => address.toString() === last
      const addresses = [
        ...peer.addresses.filter(isLast),
        ...peer.addresses.filter((one) => !isLast(one)),
      ]
      const winner = await firstOf(transports, { addresses, bounds, signal })
      lastWorking.delete(peer.id)
      lastWorking.set(peer.id, winner.address.toString())
      const [oldest = ''] = lastWorking.keys()
      if (lastWorking.size > limits.sitesMax) lastWorking.delete(oldest)
      return winner.connection
    } finally {
      release()
    }
  }
}

interface Slots {
  /** Waits for a slot and returns a function that releases it. */
  acquire(signal: AbortSignal): Promise<() => void>
}

function openSlots(capacity: number): Slots {
  let free = capacity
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
      const abort = (): void => {
        // Once the slot has been granted, the caller owns it and must release it.
        if (waiting.delete(onTurn)) turn.reject(signal.reason)
      }
      waiting.add(onTurn)
      signal.addEventListener('abort', abort, { once: true })
      try {
        await turn.promise
      } finally {
        signal.removeEventListener('abort', abort)
      }
      return release
    },
  }
}

interface DialResult {
  readonly connection: Connection
  readonly address: Multiaddr
}

/** Returns the first encrypted connection to the expected peer and aborts the other attempts. */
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
): Promise<DialResult> {
  const result = Promise.withResolvers<DialResult>()
  const over = new AbortController()
  const all = AbortSignal.any([signal, over.signal, clock.deadline(bounds.dialMs)])
  const waiting = [...addresses]
  const reasons: string[] = []
  let next: Timer | undefined
  let inProgress = 0

  function tryNext(): void {
    next?.stop()
    const address = all.aborted ? undefined : waiting.shift()
    if (address) {
      next = clock.after(bounds.nextAddressMs, tryNext)
      void attempt(address)
    } else if (inProgress === 0) {
      const tried = reasons.join('; ') || 'no known address'
      result.reject(failure('down', `cannot connect: ${tried}`, all.reason))
    }
  }

  async function attempt(address: Multiaddr): Promise<void> {
    inProgress += 1
    // The socket keeps this signal for its entire lifetime, so the signal must not fire later.
    const own = new AbortController()
    const abort = (): void => own.abort(all.reason)
    all.addEventListener('abort', abort, { once: true })
    try {
      const connection = await transports.dial(address, {
        signal: own.signal,
        onProgress({ type }) {
          // A peer is responding at this address but may be busy, so the next attempt is delayed.
          if (type !== 'upgrader:encrypt-outbound-connection' || all.aborted) return
          next?.stop()
          next = clock.after(bounds.connectMs, tryNext)
        },
      })
      if (over.signal.aborted) {
        connection.abort(failure('aborted', 'another address connected first'))
        return
      }
      all.removeEventListener('abort', abort)
      over.abort(failure('aborted', 'another address connected first'))
      result.resolve({ connection, address })
    } catch (error) {
      reasons.push(messageOf(error))
    } finally {
      all.removeEventListener('abort', abort)
      inProgress -= 1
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
