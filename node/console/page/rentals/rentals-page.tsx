// The user's rentals: a timeline of the open ones and a list of those that have ended. An
// administrator also sees the bookings on this site.

import { useState } from 'preact/hooks'
import type { JobSummary } from '../../../../protocol/api/jobs.ts'
import { JobBadge } from '../jobs/job-badge.tsx'
import { sendJobRequest } from '../jobs/job-requests.ts'
import { Command, Money, Table, type Column } from '../shared/components.tsx'
import { Button, Dialog, LinkButton } from '../shared/controls.tsx'
import { hundredths, noteText, plain, plural, sentence } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, PageHeader } from '../shared/layout.tsx'
import { refreshNow, useResponse } from '../shared/live.ts'
import { linkTo, type PageProps } from '../shared/route.ts'
import { asRefused, currentSiteInfo } from '../shared/session.ts'
import { Banner, Empty, Pending } from '../shared/status.tsx'
import { cancelCostText } from './rental-text.ts'
import { periodText, Timeline, type Period } from './timeline.tsx'

const openMax = 100
const openQuery = { type: 'rental', kind: 'open', limit: openMax }
const endedQuery = { type: 'rental', state: ['done', 'failed', 'cancelled', 'expired'], limit: 50 }
const byStart = (one: Period, other: Period): number => one.startEpochMs - other.startEpochMs

export function Rentals({ place, who }: PageProps): Rendered {
  const open = useResponse('GET /v1/view/jobs', { query: openQuery, everyMs: 30_000 })
  const ended = useResponse('GET /v1/view/jobs', { query: endedQuery })
  const [cancelling, setCancelling] = useState('')
  if (!open.value || !ended.value)
    return <Pending title="Rentals" error={open.error ?? ended.error} />
  const booked = /^[0-9a-f]{12}$/.exec(place.query.get('booked') ?? '')?.[0]
  const cancelled = open.value.rows.find(({ job }) => job === cancelling)
  const periods = open.value.rows.map((job) =>
    periodOf(
      job,
      [
        plural(job.tasks.total, 'machine'),
        job.sites.join(' + '),
        `${hundredths(job.held)} cr reserved`,
      ],
      <Button small kind="danger" onClick={() => setCancelling(job.job)}>
        Cancel
        <span class="unseen">
          {' '}
          {plain(job.name)}, {periodText(job.rental!)}
        </span>
      </Button>,
    ),
  )
  return (
    <>
      <PageHeader title="Rentals" subtitle="Machines that are reserved for a fixed time.">
        <LinkButton kind="primary" icon="plus" href="#/rentals/new">
          Rent machines
        </LinkButton>
      </PageHeader>
      {booked && <Confirmation job={booked} />}
      <Card title="Your bookings" subtitle={open.value.more && `The newest ${openMax} are shown.`}>
        {periods.length > 0 ? (
          <Timeline label="Your bookings" periods={periods.toSorted(byStart)} />
        ) : (
          <Empty title="No bookings" icon="clock">
            Select Rent machines to compare the offers of the sites.
          </Empty>
        )}
      </Card>
      {who.isAdmin && <SiteBookings />}
      {ended.value.rows.length > 0 && (
        <Card
          title="Past rentals"
          subtitle={ended.value.more && 'Older ones are in the list of jobs.'}
          flush
        >
          <Table
            label="Past rentals"
            columns={endedColumns}
            rows={ended.value.rows}
            keyOf={({ job }) => job}
          />
        </Card>
      )}
      <p class="foot">
        <Command line="gridnode rent" />
      </p>
      {cancelled && <CancelDialog job={cancelled} close={() => setCancelling('')} />}
    </>
  )
}

const jobLink = ({ job, name }: JobSummary): Rendered => (
  <a href={linkTo(`jobs/${job}`)}>{plain(name)}</a>
)

function periodOf(job: JobSummary, notes: readonly string[], action?: Rendered): Period {
  const rental = job.rental!
  return {
    ...rental,
    key: job.job,
    title: jobLink(job),
    note: [...notes, rental.failure && noteText(job)].filter(Boolean).join(' · '),
    tone: rental.failure ? 'bad' : job.tasks.running > 0 ? 'good' : 'busy',
    aside: (
      <>
        <JobBadge job={job} />
        {action}
      </>
    ),
  }
}

const endedColumns: readonly Column<JobSummary>[] = [
  { title: 'Name', cell: jobLink },
  { title: 'State', cell: (job) => <JobBadge job={job} /> },
  { title: 'Booked time', cell: ({ rental }) => periodText(rental!) },
  { title: 'Machines', number: true, cell: ({ tasks }) => tasks.total },
  { title: 'Cost (cr)', number: true, cell: ({ spent }) => <Money amount={spent} /> },
  {
    title: 'Reason',
    wide: true,
    cell: (job) => (job.state === 'failed' || job.state === 'expired' ? noteText(job) : ''),
  },
]

/** Reports whether the sites have confirmed the rental that was just booked [RENT-8]. */
function Confirmation({ job }: { job: string }): Rendered | null {
  const { value } = useResponse('GET /v1/jobs/:id', { id: job })
  if (!value?.rental) return null
  const { rental, endedEpochMs } = value
  if (rental.failure) {
    const again = <LinkButton href="#/rentals/new">Find other offers</LinkButton>
    return (
      <Banner tone="bad" role="alert" title="The rental fell through." actions={again}>
        {noteText(value)}
      </Banner>
    )
  }
  if (endedEpochMs !== undefined) return null
  return rental.confirmed ? (
    <Banner tone="good" role="status" title="The rental is confirmed.">
      {value.sites.join(' + ')}, {periodText(rental)}.
    </Banner>
  ) : (
    <Banner tone="busy" role="status" title="Waiting for the sites to confirm." />
  )
}

function CancelDialog({ job, close }: { job: JobSummary; close: () => void }): Rendered {
  const [problem, setProblem] = useState('')
  const cancel = (): void => {
    sendJobRequest(job, 'cancel').then(
      () => {
        refreshNow()
        close()
      },
      (error: unknown) => setProblem(sentence(asRefused(error).message)),
    )
  }
  return (
    <Dialog
      title={`Cancel ${plain(job.name)}?`}
      closeLabel="Keep rental"
      onClose={close}
      onSubmit={cancel}
      submitLabel="Cancel rental"
      isDanger
    >
      <p>{cancelCostText(job, Date.now())}</p>
      {problem && (
        <Banner tone="bad" role="alert">
          {problem}
        </Banner>
      )}
    </Dialog>
  )
}

/** The rentals of other sites, and those of this site's own users, on this site's cores. */
function SiteBookings(): Rendered {
  const site = currentSiteInfo()?.site ?? ''
  const hosted = useResponse('GET /v1/view/guests', { everyMs: 10_000 })
  const local = useResponse('GET /v1/view/jobs', { query: { ...openQuery, whose: 'all', site } })
  const guests = (hosted.value?.jobs ?? []).flatMap(
    ({ rental, home, job, name, owner }): Period[] =>
      rental && home !== site
        ? [
            {
              ...rental,
              key: `${home} ${job} ${rental.startEpochMs}`,
              title: plain(name),
              note: `${plain(owner)} of ${home} · ${plural(rental.cores, 'core')}`,
              tone: 'busy',
              aside: <a href="#/guests">Guest jobs</a>,
            },
          ]
        : [],
  )
  const periods = [...guests, ...(local.value?.rows ?? []).map((job) => periodOf(job, [job.user]))]
  return (
    <Card title="Bookings on this site">
      {!hosted.value || !local.value ? (
        <Pending error={hosted.error ?? local.error} />
      ) : periods.length > 0 ? (
        <Timeline label="Bookings on this site" periods={periods.toSorted(byStart)} />
      ) : (
        <Empty title="No bookings on this site" icon="server">
          The site offers rentals if <code>rentals.cores</code> is above 0.
        </Empty>
      )}
    </Card>
  )
}
