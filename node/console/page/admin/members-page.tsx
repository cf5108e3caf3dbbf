// The Members page: each site's addresses, the site that admitted it, and when. Administrators can
// approve new members and manage invitations.

import type { SessionResponse } from '../../../../protocol/api/console.ts'
import type { PeerRow } from '../../../../protocol/api/jobs.ts'
import { CommandFooter } from '../shared/components.tsx'
import { Button } from '../shared/controls.tsx'
import { fullDate, plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, PageHeader } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { SortedTable, textColumn, type SortedColumn } from '../shared/sorted-table.tsx'
import { Empty, Pending } from '../shared/status.tsx'
import { describeMembers, versionOf } from '../sites/site-text.ts'
import { useActions } from './actions.tsx'
import { Invitations, invite } from './invitations.tsx'
import { WaitingMembers } from './waiting-members.tsx'

const pollIntervalMs = 30_000
const tradePollIntervalMs = 300_000

interface MemberRow extends PeerRow {
  readonly sinceEpochMs: number | undefined
  readonly version: string
}

export function Members({ who }: { who: SessionResponse }): Rendered {
  const { value: peers, error } = useResponse('GET /v1/peers', { everyMs: pollIntervalMs })
  const { value: offers } = useResponse('GET /v1/offers', { everyMs: pollIntervalMs })
  const { value: trade } = useResponse('GET /v1/view/trade', { everyMs: tradePollIntervalMs })
  const [ask, outcome] = useActions()
  const title = who.isAdmin ? 'Members and invitations' : 'Members'
  if (!peers) return <Pending title={title} error={error} />
  const since = new Map(trade?.rows.map(({ site, sinceEpochMs }) => [site, sinceEpochMs]))
  const versions = new Map(offers?.map((offer) => [offer.site, versionOf(offer)]))
  const own = offers?.find((offer) => offer.own)
  const rows = peers
    .filter(({ closed }) => !closed)
    .toSorted((a, b) => (a.site < b.site ? -1 : 1))
    .map((peer): MemberRow => ({
      ...peer,
      sinceEpochMs: since.get(peer.site),
      version: versions.get(peer.site) ?? peer.version ?? '?',
    }))
  return (
    <>
      <PageHeader
        title={title}
        subtitle={offers && rows.length > 0 && describeMembers(own && versionOf(own), rows)}
      >
        {who.isAdmin && (
          <Button kind="primary" icon="plus" onClick={() => ask(invite)}>
            Invite a site
          </Button>
        )}
      </PageHeader>
      {outcome}
      <WaitingMembers ask={who.isAdmin ? ask : undefined} />
      <Card title="Other members" flush>
        {rows.length === 0 ? (
          <Empty title="No other members yet" icon="server">
            Sites that join by invitation are listed here.
          </Empty>
        ) : (
          <SortedTable
            label="members"
            columns={columns}
            rows={rows}
            file="members.csv"
            keyOf={({ site }) => site}
          />
        )}
      </Card>
      {who.isAdmin && <Invitations ask={ask} />}
      <CommandFooter line="gridnode sites peers --addresses" />
    </>
  )
}

const dayOf = ({ sinceEpochMs }: MemberRow): string | undefined =>
  sinceEpochMs === undefined ? undefined : fullDate(sinceEpochMs).slice(0, 10)

const columns: readonly SortedColumn<MemberRow>[] = [
  textColumn(
    'site',
    ({ site }) => site,
    ({ site }) => <b>{site}</b>,
  ),
  {
    ...textColumn(
      'addresses',
      ({ addresses }) => addresses.join(' '),
      ({ addresses }) =>
        addresses.length === 0 ? 'none' : <span class="id">{plain(addresses.join('  '))}</span>,
    ),
    wide: true,
  },
  textColumn('admitted by', ({ admittedBy, site }) =>
    admittedBy === '' || admittedBy === site ? 'founder' : admittedBy,
  ),
  textColumn('version', ({ version }) => plain(version)),
  textColumn('since', dayOf, (row) => dayOf(row) ?? '?'),
]
