// Who belongs to the federation: where each site is, who admitted it and when. An administrator can
// invite another one.

import { useState } from 'preact/hooks'
import type { SessionResponse, TradeResponse } from '../../../http/api/console.ts'
import type { OfferRow, PeerRow } from '../../../http/api/jobs.ts'
import type { InviteResponse } from '../../../http/api/site.ts'
import { Command, Refusal } from '../shared/components.tsx'
import { clockText, plain, wholeDate } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { useAnswer } from '../shared/live.ts'
import { linkTo } from '../shared/route.ts'
import { ask, Refused } from '../shared/session.ts'
import { SortedTable, textColumn, type SortedColumn } from '../shared/sorted-table.tsx'
import { membersWords, versionOf } from './site-text.ts'

const lookEachMs = 30_000
const tradeEachMs = 300_000
/** For how long an invitation may be good, in seconds. */
const validFor = { 'an hour': 3_600, 'a day': 86_400, 'a week': 604_800 } as const

interface MemberRow extends PeerRow {
  readonly sinceEpochMs: number | undefined
  readonly version: string
}

export function Members({ who }: { who: SessionResponse }): Shown {
  const { value: peers, error } = useAnswer<readonly PeerRow[]>('v1/peers', lookEachMs)
  const { value: offers } = useAnswer<readonly OfferRow[]>('v1/offers', lookEachMs)
  const { value: trade } = useAnswer<TradeResponse>('v1/view/trade', tradeEachMs)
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
          <p class="empty">This site is alone. Whoever joins by an invitation stands here.</p>
        ) : (
          <>
            <p class="answer">{offers && membersWords(own && versionOf(own), rows)}</p>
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
        <a href={linkTo('federation')}>the federation</a>
        <Command words="gridnode peers --addresses" />
      </div>
    </>
  )
}

const dayOf = ({ sinceEpochMs }: MemberRow): string | undefined =>
  sinceEpochMs === undefined ? undefined : wholeDate(sinceEpochMs).slice(0, 10)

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
    admittedBy === '' || admittedBy === site ? 'it is the founder' : admittedBy,
  ),
  textColumn('version', ({ version }) => plain(version)),
  textColumn('since', dayOf, (row) => dayOf(row) ?? '?'),
]

/** The node keeps a hash of the token alone, so it is never shown again. */
function Invite(): Shown {
  const [made, setMade] = useState<InviteResponse | Refused>()
  const invite = (event: SubmitEvent): void => {
    event.preventDefault()
    const seconds = Number(new FormData(event.target as HTMLFormElement).get('valid'))
    ask<InviteResponse>('v1/invites', { body: { valid_seconds: seconds } }).then(
      setMade,
      (error: unknown) =>
        setMade(
          error instanceof Refused ? error : new Refused('away', 'The site does not answer.'),
        ),
    )
  }
  return (
    <>
      <form class="choices" onSubmit={invite}>
        <button class="plain">Invite a site</button>
        <label>
          good for{' '}
          <select name="valid">
            {Object.entries(validFor).map(([words, seconds]) => (
              <option value={seconds} selected={seconds === 86_400}>
                {words}
              </option>
            ))}
          </select>
        </label>
      </form>
      <div role="status">
        {made && !(made instanceof Refused) && (
          <>
            <p class="more">
              Good for one site, until {clockText(made.expiresEpochMs)}. It is shown this once: send
              it on a way that others cannot read. On the machine of the new site, after{' '}
              <code>gridnode init</code>:
            </p>
            <p>
              <Command words={`gridnode join ${made.token}`} />
            </p>
          </>
        )}
      </div>
      {made instanceof Refused && <Refusal error={made} />}
    </>
  )
}
