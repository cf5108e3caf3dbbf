// The Members page: each site's addresses, the site that admitted it, and when. Administrators can
// create invitations.

import { useState } from 'preact/hooks'
import type { SessionResponse, TradeResponse } from '../../../http/api/console.ts'
import type { OfferRow, PeerRow } from '../../../http/api/jobs.ts'
import type { InviteResponse } from '../../../http/api/site.ts'
import { Command, Refusal } from '../shared/components.tsx'
import { clockText, fullDate, plain } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { useResponse } from '../shared/live.ts'
import { linkTo } from '../shared/route.ts'
import { apiRequest, Refused } from '../shared/session.ts'
import { SortedTable, textColumn, type SortedColumn } from '../shared/sorted-table.tsx'
import { describeMembers, versionOf } from './site-text.ts'

const pollIntervalMs = 30_000
const tradePollIntervalMs = 300_000
/** Validity periods of an invitation, in seconds. */
const validFor = { 'an hour': 3_600, 'a day': 86_400, 'a week': 604_800 } as const

interface MemberRow extends PeerRow {
  readonly sinceEpochMs: number | undefined
  readonly version: string
}

export function Members({ who }: { who: SessionResponse }): Shown {
  const { value: peers, error } = useResponse<readonly PeerRow[]>('v1/peers', pollIntervalMs)
  const { value: offers } = useResponse<readonly OfferRow[]>('v1/offers', pollIntervalMs)
  const { value: trade } = useResponse<TradeResponse>('v1/view/trade', tradePollIntervalMs)
  if (error)
    return (
      <>
        <h1>Members</h1>
        <Refusal error={error} />
      </>
    )
  const since = new Map(trade?.rows.map(({ site, sinceEpochMs }) => [site, sinceEpochMs]))
  const versions = new Map(offers?.map((offer) => [offer.site, versionOf(offer)]))
  const own = offers?.find((offer) => offer.own)
  const rows = peers
    ?.toSorted((a, b) => (a.site < b.site ? -1 : 1))
    .map((peer): MemberRow => ({
      ...peer,
      sinceEpochMs: since.get(peer.site),
      version: versions.get(peer.site) ?? '?',
    }))
  return (
    <>
      <h1>Members</h1>
      {rows &&
        (rows.length === 0 ? (
          <p class="empty">No other members yet. Sites that join by invitation are listed here.</p>
        ) : (
          <>
            <p class="answer">{offers && describeMembers(own && versionOf(own), rows)}</p>
            <SortedTable
              label="members"
              columns={columns}
              rows={rows}
              file="members.csv"
              keyOf={({ site }: MemberRow) => site}
            />
          </>
        ))}
      {who.isAdmin && <Invite />}
      <div class="foot">
        <a href={linkTo('federation')}>federation</a>
        <Command line="gridnode peers --addresses" />
      </div>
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

/** Creates an invitation. The daemon stores only a hash of the token, so it is shown only once. */
function Invite(): Shown {
  const [invitation, setInvitation] = useState<InviteResponse | Refused>()
  const invite = (event: SubmitEvent): void => {
    event.preventDefault()
    const seconds = Number(new FormData(event.target as HTMLFormElement).get('valid'))
    apiRequest<InviteResponse>('v1/invites', { body: { valid_seconds: seconds } }).then(
      setInvitation,
      (error: unknown) =>
        setInvitation(
          error instanceof Refused ? error : new Refused('away', 'The site is not responding.'),
        ),
    )
  }
  return (
    <>
      <form class="choices" onSubmit={invite}>
        <button class="plain">Invite a site</button>
        <label>
          valid for{' '}
          <select name="valid">
            {Object.entries(validFor).map(([label, seconds]) => (
              <option value={seconds} selected={seconds === 86_400}>
                {label}
              </option>
            ))}
          </select>
        </label>
      </form>
      <div role="status">
        {invitation && !(invitation instanceof Refused) && (
          <>
            <p class="more">
              Valid for one site until {clockText(invitation.expiresEpochMs)}. The token is shown
              only once; send it over a secure channel. Run this at the new site, after{' '}
              <code>gridnode init</code>:
            </p>
            <p>
              <Command line={`gridnode join ${invitation.token}`} />
            </p>
          </>
        )}
      </div>
      {invitation instanceof Refused && <Refusal error={invitation} />}
    </>
  )
}
