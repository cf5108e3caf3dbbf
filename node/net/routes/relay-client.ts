// Reaches members through relays, and calls back when a member asks for it [RELAY-1]. There are no
// reservations: the link to a relay is all the state [RELAY-5].
//
// Invariant: a raw connection goes only to an IP address or tunnel at which the member has proven
// its key during the current link, so a DNS name cannot be redirected afterwards [RELAY-2].

import type { Duplex } from 'node:stream'
import type { Connection } from '@libp2p/interface'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { clock } from '../../system/clock.ts'
import type { Counters } from '../../system/counters.ts'
import { orAborted } from '../../system/waiting.ts'
import type { Dialer, RelayRoutes } from '../dial.ts'
import { sendRequest } from '../exchange.ts'
import { failure } from '../failure.ts'
import type { NetBounds } from '../limits.ts'
import type { Link } from '../link.ts'
import type { Links } from '../links.ts'
import type { Known, Members } from '../members.ts'
import { connectDirect, isNamed, resolveAddress } from './direct.ts'
import { ticketPreamble } from './preamble.ts'
import { isDirect, type DirectRoute, type Route } from './race.ts'
import { parseRelayResponse, relayMessageBytesMax, type RelayRequest } from './relay-messages.ts'
import { relayOf } from './stream-connection.ts'
import type { Tickets } from './tickets.ts'

interface RelayClientOptions {
  readonly site: SiteName
  readonly protocol: string
  /** The relays that this site uses; undefined for all. */
  readonly via: readonly SiteName[] | undefined
  readonly proxy: string | undefined
  readonly members: Members
  readonly tickets: Tickets
  readonly bounds: NetBounds
  readonly counters: Counters
  readonly links: () => Links
  readonly dialer: () => Dialer
  /** Aborted when the network stops. */
  readonly stopping: AbortSignal
}

export interface RelayClient extends RelayRoutes {
  /** Returns whether the member relays and this site may use it. */
  uses(member: Known): boolean
  /** Returns whether the configuration permits this relay. */
  permits(relay: SiteName): boolean
  /** Returns the member's link, opening an on-demand one. @throws Failure `down` if it is relayed */
  directLink(member: Known, signal: AbortSignal): Promise<Link>
  /** Opens a raw connection to the port of a linked member, without a relay. */
  connectToPort(member: Known, signal: AbortSignal): Promise<Duplex>
  /** Connects to the member's port and presents the ticket there. */
  present(member: Known, ticket: string, signal: AbortSignal): Promise<Duplex>
  /** Asks the member to connect to this site, on behalf of `from`. */
  requestCallback(member: Known, from: SiteName, signal: AbortSignal): Promise<Duplex>
}

export function openRelayClient(options: RelayClientOptions): RelayClient {
  const { bounds, counters, dialer, links, members, proxy, tickets } = options
  const proven = new WeakMap<Link, Promise<DirectRoute>>()

  const permits = (relay: SiteName): boolean => options.via?.includes(relay) ?? true
  const uses = (member: Known): boolean => member.isRelay && permits(member.site)
  const isLinked = (member: Known): boolean => {
    const link = links().get(member.id)
    return link !== undefined && relayOf(link.connection) === undefined
  }

  async function directLink(member: Known, signal: AbortSignal): Promise<Link> {
    const link = links().get(member.id) ?? (member.onDemand && (await links().open(member, signal)))
    if (link && relayOf(link.connection) === undefined) return link
    throw failure('down', `${options.site} has no direct link to ${member.site}`)
  }

  async function prove(member: Known, linked: Connection): Promise<DirectRoute> {
    const known = dialer().routeOf(linked)
    if (known?.kind === 'url' || (known?.kind === 'address' && !isNamed(known.address)))
      return known
    const addresses = (await Promise.all(member.addresses.map(resolveAddress))).flat()
    const connection = await dialer().dialDirect({ ...member, addresses }, options.stopping)
    const route = dialer().routeOf(connection)
    connection.abort(failure('aborted', 'the connection has proven the route'))
    if (route && isDirect(route)) return route
    throw failure('down', `no direct route to ${member.site}`)
  }

  async function portRoute(member: Known, signal: AbortSignal): Promise<DirectRoute> {
    const link = await directLink(member, signal)
    let route = proven.get(link)
    if (!route) {
      route = prove(member, link.connection)
      proven.set(link, route)
      route.catch(() => proven.delete(link))
    }
    return orAborted(route, signal)
  }

  async function connectToPort(member: Known, signal: AbortSignal): Promise<Duplex> {
    return connectDirect(await portRoute(member, signal), { bounds, proxy, signal })
  }

  async function present(member: Known, ticket: string, signal: AbortSignal): Promise<Duplex> {
    const stream = await connectToPort(member, signal)
    stream.write(ticketPreamble(ticket))
    return stream
  }

  async function ask(member: Known, request: RelayRequest, signal: AbortSignal): Promise<string> {
    const { connection } = await directLink(member, signal)
    const stream = await connection.newStream(options.protocol, { signal })
    const limits = { bounds, responseBytesMax: relayMessageBytesMax, signal }
    return sendRequest(stream, JSON.stringify(request), limits)
  }

  async function requestCallback(member: Known, from: SiteName, signal: AbortSignal) {
    const { ticket, presented, cancel } = tickets.issue()
    try {
      // The connection may arrive before the response, which matters only if it is an error.
      const asked = ask(member, { kind: 'callback', from, ticket }, signal).then(() =>
        orAborted(presented, clock.deadline(bounds.connectMs)),
      )
      return await orAborted(Promise.race([presented, asked]), signal)
    } catch (error) {
      cancel()
      throw error
    }
  }

  return {
    uses,
    permits,
    directLink,
    connectToPort,
    present,
    requestCallback,
    relaysTo({ id }) {
      const peer = members.byId(id)
      if (!peer) return []
      const named = peer.via.flatMap((site) => members.bySite(site) ?? [])
      return [
        ...named.filter((one) => one.onDemand || isLinked(one)),
        ...members.relays().filter(isLinked),
      ]
        .filter((one) => one.id !== id && uses(one))
        .map(({ site }): Route => ({ kind: 'relay', relay: site }))
    },
    callsBack({ id }) {
      const link = links().get(id)
      if (!link) return false
      return link.connection.direction === 'inbound' && relayOf(link.connection) === undefined
    },
    async connect({ id }, route, caller) {
      const signal = AbortSignal.any([caller, clock.deadline(bounds.relayTicketMs)])
      const peer = members.byId(id)
      const relay = route.kind === 'relay' ? members.bySite(route.relay) : peer
      if (!peer || !relay) throw failure('unknown-site', 'no longer a member')
      if (route.kind === 'callback') return requestCallback(peer, options.site, signal)
      counters.add('relayRequestsSent')
      // A relay whose port is unreachable must not be left holding a connection.
      await portRoute(relay, signal)
      const response = await ask(relay, { kind: 'connect', to: peer.site }, signal)
      return present(relay, parseRelayResponse(response), signal)
    },
  }
}
