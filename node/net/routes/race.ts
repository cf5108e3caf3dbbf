// Tries the routes to a member concurrently with staggered starts, so that a route that drops
// packets does not delay the others [ROUTE-3]. Relays start after `relayAfterMs`, or once all other
// routes have failed.

import type { Multiaddr } from '@multiformats/multiaddr'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { clock, type Timer } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import { failure } from '../failure.ts'
import type { NetBounds } from '../limits.ts'

/** A route that needs no link to any member. */
export type DirectRoute =
  | { readonly kind: 'address'; readonly address: Multiaddr }
  | { readonly kind: 'url'; readonly url: string }

/** With `callback`, this site is its own relay: the peer connects to it on request [RELAY-3]. */
export type RelayRoute =
  | { readonly kind: 'relay'; readonly relay: SiteName }
  | { readonly kind: 'callback' }

export type Route = DirectRoute | RelayRoute

export function isDirect(route: Route): route is DirectRoute {
  return route.kind === 'address' || route.kind === 'url'
}

export function keyOf(route: Route): string {
  if (route.kind === 'address') return route.address.toString()
  if (route.kind === 'url') return route.url
  return route.kind === 'relay' ? `via ${route.relay}` : route.kind
}

export interface Attempt {
  /** Never fires after the attempt has won, because a socket keeps it for its lifetime. */
  readonly signal: AbortSignal
  /** Reports that a peer responds on this route. It may be busy, so the next attempt is delayed. */
  readonly onContact: () => void
}

interface Race<T> {
  readonly routes: readonly Route[]
  /** Polled, because a relay may become available while other attempts are pending. */
  readonly relays?: (() => readonly Route[]) | undefined
  readonly bounds: NetBounds
  readonly signal: AbortSignal
  /** Resolves once the peer has proven its identity. */
  attempt(route: Route, attempt: Attempt): Promise<T>
  /** Closes the result of an attempt that finished too late. */
  discard(result: T): void
}

/** Returns the first result and aborts the other attempts. @throws Failure `down` */
export async function firstOf<T>(race: Race<T>): Promise<{ result: T; route: Route }> {
  const { bounds } = race
  const winner = Promise.withResolvers<{ result: T; route: Route }>()
  const over = new AbortController()
  const all = AbortSignal.any([race.signal, over.signal, clock.deadline(bounds.dialMs)])
  const planned = new Map(race.routes.map((route) => [keyOf(route), route]))
  const waiting = [...planned.values()]
  const gapMs = Math.min(bounds.nextAddressMs, Math.ceil(bounds.relayAfterMs / (planned.size || 1)))
  const relaysFromMs = clock.monotonicMs() + bounds.relayAfterMs
  const reasons: string[] = []
  let next: Timer | undefined
  let inProgress = 0

  function nextRelay(): Route | undefined {
    if (inProgress > 0 && clock.monotonicMs() < relaysFromMs) return undefined
    const tried = [...planned.values()].filter(({ kind }) => kind === 'relay')
    if (tried.length >= bounds.relaysPerDial) return undefined
    const route = race.relays?.().find((one) => !planned.has(keyOf(one)))
    if (route) planned.set(keyOf(route), route)
    return route
  }

  function tryNext(): void {
    next?.stop()
    const route = all.aborted ? undefined : (waiting.shift() ?? nextRelay())
    if (!all.aborted && (waiting.length > 0 || race.relays)) next = clock.after(gapMs, tryNext)
    if (route) void attempt(route)
    else if (inProgress === 0) {
      const tried = reasons.join('; ') || 'no known address'
      winner.reject(failure('down', `cannot connect: ${tried}`, all.reason))
    }
  }

  function onContact(): void {
    if (all.aborted) return
    next?.stop()
    next = clock.after(bounds.connectMs, tryNext)
  }

  async function attempt(route: Route): Promise<void> {
    inProgress += 1
    const own = new AbortController()
    const abort = (): void => own.abort(all.reason)
    // One signal per attempt, because a signal warns about more than ten listeners.
    const ended = AbortSignal.any([all])
    ended.addEventListener('abort', abort, { once: true })
    try {
      const result = await race.attempt(route, { signal: own.signal, onContact })
      if (over.signal.aborted) return race.discard(result)
      ended.removeEventListener('abort', abort)
      over.abort(failure('aborted', 'another route connected first'))
      winner.resolve({ result, route })
    } catch (error) {
      reasons.push(isDirect(route) ? messageOf(error) : `${keyOf(route)}: ${messageOf(error)}`)
    } finally {
      ended.removeEventListener('abort', abort)
      inProgress -= 1
      if (!over.signal.aborted) tryNext()
    }
  }

  tryNext()
  try {
    return await winner.promise
  } finally {
    next?.stop()
  }
}
