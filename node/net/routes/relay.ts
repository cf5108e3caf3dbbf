// Serves the relay protocol: joins two members at this site's port [RELAY-1], calls back when asked,
// and forwards the connections of a long-lived ticket to one member [CHILD-3]. The relay copies
// bytes that it cannot read.
//
// Invariant: a connection counts toward the limits from its request until both ends have closed
// [RELAY-4].

import type { Duplex } from 'node:stream'
import { compareBytes, type SiteName } from '../../../protocol/base/ids.ts'
import { addCount } from '../../system/add-count.ts'
import { clock } from '../../system/clock.ts'
import type { Counters } from '../../system/counters.ts'
import { codeOf, messageOf } from '../../system/failure.ts'
import { failure } from '../failure.ts'
import type { NetworkOptions, RelayedConnections } from '../interface.ts'
import type { NetBounds } from '../limits.ts'
import type { Known, Members } from '../members.ts'
import type { RelayClient } from './relay-client.ts'
import { parseRelayRequest } from './relay-messages.ts'
import { openFairRate, splice } from './splice.ts'
import type { Tickets } from './tickets.ts'

export interface RelayOptions {
  readonly site: SiteName
  readonly config: NetworkOptions['relay']
  readonly members: Members
  readonly tickets: Tickets
  readonly client: RelayClient
  readonly bounds: NetBounds
  readonly counters: Counters
  /** Treats a stream like a connection to this site's port. */
  accept(stream: Duplex, relay: SiteName): void
  /** Opens a raw connection to the member's port by any route. */
  connect(member: Known, signal: AbortSignal): Promise<Duplex>
}

export interface Relay {
  /** Handles a request of the relay protocol. */
  handle(from: Known, request: string, signal: AbortSignal): Promise<string>
  forward(ticket: string, to: SiteName): () => void
  /** Closes the connections of these former members. */
  evict(members: readonly Known[]): void
  /** Returns the number of connections that are joined or being joined. */
  connections(): number
  /** Groups these connections by the members at their ends. */
  relayed(): readonly RelayedConnections[]
  stop(): void
}

interface Circuit {
  /** The ids of the members at its ends, or a ticket and the id of its member. */
  readonly parties: readonly string[]
  readonly closed: AbortSignal
  /** Ties the stream's lifetime to the circuit's. */
  add(stream: Duplex): Duplex
  close(): void
}

export function openRelay(options: RelayOptions): Relay {
  const { bounds, client, config, counters, members, tickets } = options
  const circuits = new Set<Circuit>()
  /** The number of circuits of each pair, and of each share. */
  const counts = new Map<string, number>()
  const meterOf = config?.bytesPerSecond ? openFairRate(config.bytesPerSecond) : undefined
  const copying = {
    lingerMs: bounds.fetchWriteMs,
    onBytes: (count: number) => counters.add('relayBytes', count),
  }

  /**
   * @param share who causes the connection. It gets at most half of what the others leave.
   * @throws Failure `busy`
   */
  function reserve(share: string, parties: readonly string[], max: number): Circuit {
    const pair = parties.toSorted((a, b) => (a < b ? -1 : 1)).join()
    const free = bounds.relayConnectionsMax - circuits.size
    if ((counts.get(pair) ?? 0) >= max || (counts.get(share) ?? 0) >= free) {
      counters.add('relayRefusedFull')
      throw failure('busy', `${options.site} is at its limit of relayed connections`)
    }
    const closing = new AbortController()
    const streams = new Set<Duplex>()
    const circuit: Circuit = {
      parties,
      closed: closing.signal,
      add(stream) {
        if (closing.signal.aborted || stream.destroyed) {
          circuit.close()
          return stream.destroy()
        }
        streams.add(stream)
        return stream.once(
          'close',
          () => streams.delete(stream) && streams.size === 0 && circuit.close(),
        )
      },
      close() {
        if (!circuits.delete(circuit)) return
        for (const name of [pair, share]) addCount(counts, name, -1)
        closing.abort(failure('aborted', 'the relayed connection is closed'))
        for (const stream of streams) stream.destroy()
      },
    }
    for (const name of [pair, share]) addCount(counts, name, 1)
    circuits.add(circuit)
    return circuit
  }

  async function join(from: Known, to: SiteName, caller: AbortSignal): Promise<string> {
    if (!config) throw failure('refused', `${options.site} has not set network.relay`)
    const target = members.bySite(to)
    if (!target || target.id === from.id) {
      throw failure('unknown-site', `${options.site} knows no other member named ${to}`)
    }
    const circuit = reserve(from.id, [from.id, target.id], bounds.relayConnectionsPerPair)
    try {
      const signal = AbortSignal.any([caller, circuit.closed, clock.deadline(bounds.relayTicketMs)])
      await client.directLink(target, signal)
      const far = circuit.add(await client.requestCallback(target, from.site, signal))
      signal.throwIfAborted()
      const { ticket, presented, cancel } = tickets.issue()
      circuit.closed.addEventListener('abort', cancel, { once: true })
      presented.then(
        (near) => {
          counters.add('relayConnectionsJoined')
          const end = (stream: Duplex, { id }: Known) => ({
            stream,
            ...(meterOf && { meter: meterOf(id) }),
          })
          splice([end(circuit.add(near), from), end(far, target)], copying)
        },
        () => circuit.close(),
      )
      return JSON.stringify({ ticket })
    } catch (error) {
      circuit.close()
      counters.add('relayTargetsUnreached')
      // The errors of this site's own dials may describe its network.
      const isRefused = codeOf(error).startsWith('refused')
      throw failure('down', isRefused ? messageOf(error) : `${options.site} cannot reach ${to}`)
    }
  }

  async function callBack(sender: Known, from: SiteName, ticket: string, signal: AbortSignal) {
    if (from !== sender.site && !client.permits(sender.site)) {
      throw failure('refused', `network.via at ${options.site} excludes ${sender.site}`)
    }
    const stream = await client.present(sender, ticket, signal).catch((cause: unknown) => {
      throw failure('down', `${options.site} cannot connect to ${sender.site}`, cause)
    })
    counters.add('relayCallbacks')
    options.accept(stream, sender.site)
    return '{}'
  }

  async function forwardOne(near: Duplex, ticket: string, to: SiteName): Promise<void> {
    const target = members.bySite(to)
    if (!target && to !== options.site) throw failure('unknown-site', `${to} is not a member`)
    const parties = [ticket, target?.id ?? '']
    const circuit = reserve(`tasks of ${to}`, parties, bounds.forwardedConnectionsPerTicket)
    circuit.add(near)
    if (!target) return options.accept(near, to)
    const far = circuit.add(await options.connect(target, circuit.closed))
    counters.add('relayConnectionsForwarded')
    splice([{ stream: near }, { stream: far }], copying)
  }

  function closeAll(party: string): void {
    for (const circuit of circuits) if (circuit.parties.includes(party)) circuit.close()
  }

  return {
    async handle(from, text, signal) {
      const request = parseRelayRequest(text)
      return request.kind === 'connect'
        ? join(from, request.to, signal)
        : callBack(from, request.from, request.ticket, signal)
    },
    forward(ticket, to) {
      const invalidate = tickets.allow(ticket, (near) => {
        forwardOne(near, ticket, to).catch(() => {
          counters.add('relayForwardsFailed')
          near.destroy()
        })
      })
      return () => {
        invalidate()
        closeAll(ticket)
      }
    },
    evict: (gone) => gone.forEach(({ id }) => closeAll(id)),
    connections: () => circuits.size,
    relayed() {
      const ends = [...circuits].map(({ parties }) =>
        parties.flatMap((id) => members.byId(id)?.site ?? []).toSorted(compareBytes),
      )
      return [...Map.groupBy(ends, (sites) => sites.join()).values()]
        .map((same) => ({ sites: same[0]!, connections: same.length }))
        .filter(({ sites }) => sites.length > 0)
    },
    stop: () => circuits.forEach((circuit) => circuit.close()),
  }
}
