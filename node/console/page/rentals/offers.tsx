// The result of a rental search: a timeline of offers, the reasons of the other sites, and the
// booking dialog.

import { useState } from 'preact/hooks'
import type { QuotedSite, RentalPlan } from '../../../../protocol/api/quotes.ts'
import { formatDuration } from '../../../../protocol/base/units.ts'
import { localZoneText } from '../../../system/local-zone.ts'
import { Money, Table, type Column } from '../shared/components.tsx'
import { Button, Dialog } from '../shared/controls.tsx'
import { age, capitalized, clockText, plural, sentence } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, Details } from '../shared/layout.tsx'
import { linkTo } from '../shared/route.ts'
import { Refused } from '../shared/session.ts'
import { Badge, Banner, Empty, Progress } from '../shared/status.tsx'
import { book, type Offers } from './rental-requests.ts'
import { siteReason } from './rental-text.ts'
import { periodText, Timeline, type Period } from './timeline.tsx'

const sitesOf = ({ sites }: RentalPlan): string =>
  sites.map(({ site, machines }) => (sites.length > 1 ? `${site} (${machines})` : site)).join(' + ')

export function OfferList({ offers }: { offers: Offers }): Rendered {
  const [chosen, setChosen] = useState<RentalPlan>()
  const { plans, machines, unaffordable, queue, resumeEpochMs, lastStartEpochMs } = offers.quote
  const isCheapest = ({ atMost }: RentalPlan): boolean =>
    plans.length > 1 && plans.every((other) => BigInt(other.atMost) >= BigInt(atMost))
  const periods = plans.map((plan): Period => ({
    ...plan,
    key: String(plan.number),
    title: sitesOf(plan),
    note: `Starts in ${age(Date.now(), plan.startEpochMs)}`,
    tone: 'busy',
    aside: (
      <>
        {isCheapest(plan) && <Badge tone="good">Cheapest</Badge>}
        <strong>
          <Money amount={plan.atMost} /> cr
        </strong>
        <Button small onClick={() => setChosen(plan)}>
          Book
          <span class="unseen">
            {' '}
            {sitesOf(plan)}, {periodText(plan)}
          </span>
        </Button>
      </>
    ),
  }))
  return (
    <>
      {offers.notes.map((note) => (
        <Banner key={note} tone="warn">
          {capitalized(sentence(note))}
        </Banner>
      ))}
      <Card
        title="Offers"
        subtitle={`${plural(machines, 'machine')}. Times are local (now ${localZoneText(Date.now())}). Prices are the maximum in credits (cr). Nothing is reserved until you book.`}
      >
        {plans.length > 0 ? (
          <Timeline label="Offers" periods={periods} />
        ) : (
          <Empty title="No offers" icon="clock">
            {unaffordable
              ? `${capitalized(sentence(unaffordable.detail))}.${unaffordable.limit === 'budget' ? ' Increase the budget.' : ''}`
              : queue
                ? `Queue ${queue.name} opens at ${clockText(queue.opensEpochMs)}. Choose a later start.`
                : 'Request fewer or smaller machines, or allow a later start.'}
          </Empty>
        )}
        {resumeEpochMs !== undefined && (
          <p class="note">
            Starts after {clockText(lastStartEpochMs)} were not searched. To see them, set a later
            earliest start.
          </p>
        )}
      </Card>
      <OtherSites offers={offers} />
      {chosen && <BookDialog offers={offers} plan={chosen} close={() => setChosen(undefined)} />}
    </>
  )
}

function OtherSites({ offers: { quote, request } }: { offers: Offers }): Rendered | null {
  const offering = new Set(quote.plans.flatMap(({ sites }) => sites.map(({ site }) => site)))
  const requestedAt = (site: string): number | undefined =>
    request.machines.find((one) => one.site === site)?.count
  const rows = quote.sites.filter(
    ({ site }) => !offering.has(site) && (request.machines.length === 0 || requestedAt(site)),
  )
  const unnamed = (quote.unnamed ?? []).reduce((sum, { sites }) => sum + sites, 0)
  if (rows.length === 0) return null
  const hasPrices = rows.some(({ taskPrice }) => taskPrice !== undefined)
  const columns: readonly Column<QuotedSite>[] = [
    { title: 'Site', cell: ({ site }) => site },
    {
      title: 'Per machine (cr)',
      number: true,
      cell: ({ taskPrice }) => (taskPrice === undefined ? '' : <Money amount={taskPrice} />),
    },
    {
      title: 'Reason',
      wide: true,
      cell: (row) => siteReason(row, requestedAt(row.site) ?? quote.machines),
    },
  ]
  return (
    <Card
      title="Sites without an offer"
      subtitle={
        unnamed > 0 && `${plural(unnamed, 'further site is', 'further sites are')} not listed.`
      }
      flush
    >
      <Table
        label="Sites without an offer"
        columns={hasPrices ? columns : columns.filter(({ number }) => !number)}
        rows={rows}
        keyOf={({ site }) => site}
      />
    </Card>
  )
}

function BookDialog({
  offers,
  plan,
  close,
}: {
  offers: Offers
  plan: RentalPlan
  close: () => void
}): Rendered {
  const [isBusy, setBusy] = useState(false)
  const [sent, setSent] = useState<readonly [done: number, total: number]>()
  const [problem, setProblem] = useState('')
  const submit = (): void => {
    setBusy(true)
    setProblem('')
    book(offers, plan, (step, done, total) => step === 'sending' && setSent([done, total])).then(
      (job) => void (location.hash = linkTo('rentals', { booked: job })),
      (error: unknown) => {
        setBusy(false)
        setProblem(
          error instanceof Refused
            ? sentence(error.message)
            : 'The site is not responding. Book again: this does not create a second rental.',
        )
      },
    )
  }
  const cores = Number(offers.job.document['cores'])
  return (
    <Dialog
      title="Book this rental?"
      onClose={close}
      onSubmit={() => !isBusy && submit()}
      actions={
        <Button type="submit" kind="primary" disabled={isBusy}>
          {isBusy ? 'Booking…' : 'Book rental'}
        </Button>
      }
    >
      <Details
        rows={[
          ['Machines', `${offers.quote.machines}, each with ${plural(cores, 'core')}`],
          ['Sites', sitesOf(plan)],
          [
            'Time',
            `${periodText(plan)} (${formatDuration((plan.endEpochMs - plan.startEpochMs) / 1_000)})`,
          ],
          [
            'Maximum cost',
            <>
              <Money amount={plan.atMost} /> cr
            </>,
          ],
        ]}
      />
      <p>
        This amount is reserved now. Machines are charged from the start, even if you do not use
        them. Cancelling before the start is free.
      </p>
      {isBusy && sent && <Progress label="Upload" value={sent[0]} max={sent[1]} />}
      {problem && (
        <Banner tone="bad" role="alert">
          {problem}
        </Banner>
      )}
    </Dialog>
  )
}
