// The connections of this site: the route to each peer, how peers reach the site, what it relays,
// and its leader and standby.

import type { FailoverStatus, NetworkStatus } from '../../../../protocol/api/health.ts'
import type { PeerRow } from '../../../../protocol/api/jobs.ts'
import { formatBytes } from '../../../../protocol/base/units.ts'
import { NameLink, Table, type Column } from '../shared/components.tsx'
import { grouped, plain, plural } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, Details } from '../shared/layout.tsx'
import { linkTo } from '../shared/route.ts'
import { Badge, Empty } from '../shared/status.tsx'
import { problemText } from './federation-rows.ts'
import { routeText, takeoverText } from './site-text.ts'

const peersShown = 10

export function LinkBadge({ state }: Pick<PeerRow, 'state'>): Rendered {
  if (state === 'idle') return <Badge icon="pause">Idle</Badge>
  return state === 'up' ? <Badge tone="good">Online</Badge> : <Badge tone="bad">Down</Badge>
}

/** Peers that need attention come first. */
const rankOf = ({ state, route }: PeerRow): number =>
  state === 'down' ? 0 : route === undefined ? 3 : route === 'direct' ? 2 : 1

export function PeerRoutes({ peers }: { peers: readonly PeerRow[] }): Rendered {
  const rows = peers
    .filter(({ closed }) => !closed)
    .toSorted((a, b) => rankOf(a) - rankOf(b) || (a.site < b.site ? -1 : 1))
  const online = rows.filter(({ state }) => state === 'up').length
  return (
    <Card
      title="Peers"
      subtitle={rows.length > 0 && `${grouped(online)} of ${grouped(rows.length)} online`}
      actions={
        rows.length > peersShown && (
          <a href={linkTo('federation')}>All {grouped(rows.length)} peers</a>
        )
      }
      flush
    >
      {rows.length === 0 ? (
        <Empty title="No other sites have joined yet" icon="server">
          <a href={linkTo('federation/members')}>Invite a site</a> to share work with it.
        </Empty>
      ) : (
        <Table
          label="routes to peers"
          columns={columns}
          rows={rows.slice(0, peersShown)}
          keyOf={({ site }) => site}
        />
      )}
    </Card>
  )
}

const columns: readonly Column<PeerRow>[] = [
  {
    title: 'Site',
    cell: ({ site }) => <NameLink href={linkTo(`sites/${site}`)} name={site} />,
  },
  { title: 'State', cell: ({ state }) => <LinkBadge state={state} /> },
  { title: 'Route', cell: routeText },
  {
    title: 'Note',
    wide: true,
    cell: (peer) => problemText({ peer }) || (peer.relay ? 'Relays for other members.' : ''),
  },
]

export function NetworkCard({
  network: { addresses, url, relay, relayed },
  relayedBytes = 0,
}: {
  network: NetworkStatus
  relayedBytes: number | undefined
}): Rendered {
  const limit = relay?.bytesPerSecondMax
  const isRelaying = relay !== undefined || relayed.length > 0
  return (
    <Card title="Network" subtitle="How other sites reach this one, and what it relays for them">
      <Details
        rows={[
          [
            'Direct',
            addresses.length > 0
              ? addresses.map((address) => (
                  <p key={address}>
                    <code>{plain(address)}</code>
                  </p>
                ))
              : 'No open port. This site connects to its peers, or uses a relay.',
          ],
          ['Tunnel', url === undefined ? <Badge>Off</Badge> : <code>{plain(url)}</code>],
          [
            'Relay for others',
            relay ? (
              <>
                <Badge tone="good">On</Badge>{' '}
                {limit === undefined ? 'no rate limit' : `at most ${formatBytes(limit)}/s`}
              </>
            ) : (
              <Badge>Off</Badge>
            ),
          ],
          isRelaying && [
            'Relaying now',
            relayed.length === 0
              ? 'No connections'
              : relayed.map(({ sites, connections }) => (
                  <p key={sites.join()}>
                    {sites.length === 1 && 'Tasks to '}
                    {sites.join(' and ')}: {plural(connections, 'connection')}
                  </p>
                )),
          ],
          isRelaying && ['Relayed since start', formatBytes(relayedBytes)],
        ]}
      />
    </Card>
  )
}

export function FailoverCard({ failover }: { failover: FailoverStatus | undefined }): Rendered {
  if (!failover) {
    return (
      <Card title="Failover" actions={<Badge>Off</Badge>}>
        <p class="note">
          This site runs on one machine. To add a standby that takes over if it fails, set{' '}
          <code>failover.timeout</code>; see “Failover” in the operator’s manual.
        </p>
      </Card>
    )
  }
  const { leader, standby, takeover } = failover
  return (
    <Card
      title="Failover"
      subtitle="The standby takes over if the leader fails"
      actions={standby ? <Badge tone="good">Ready</Badge> : <Badge tone="warn">No standby</Badge>}
    >
      <Details
        rows={[
          ['Leader', plain(leader)],
          [
            'Standby',
            standby
              ? `${plain(standby.machine)} (gridnode ${plain(standby.version)})`
              : 'None has reported. Start the daemon on the other machine.',
          ],
          ['Last takeover', takeover ? takeoverText(takeover) : 'None since this daemon started'],
        ]}
      />
    </Card>
  )
}
