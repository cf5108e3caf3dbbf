// The landing page: the user's jobs and credit, and the free capacity of the sites.
// Administrators see the state of the site and the jobs of all its users instead of their own.

import type { JobsPage } from '../../../../protocol/api/console.ts'
import type { JobSummary, OfferRow } from '../../../../protocol/api/jobs.ts'
import { isOver, termText } from '../../../../protocol/rules/jobs/users/term.ts'
import { JobBadge } from '../jobs/job-badge.tsx'
import { reasonText } from '../jobs/job-state.ts'
import { TaskBar } from '../jobs/task-bar.tsx'
import { Ago, JobLink, Money, NameLink, Table, type Column } from '../shared/components.tsx'
import { LinkButton } from '../shared/controls.tsx'
import { briefId, grouped, hundredths, plain, plural, totalAmount } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, PageHeader, Stat, Stats } from '../shared/layout.tsx'
import { later } from '../shared/lazy-page.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo, type PageProps } from '../shared/route.ts'
import { currentSiteInfo } from '../shared/session.ts'
import { Empty, Pending, Progress } from '../shared/status.tsx'
import { AvailabilityBadge } from '../sites/availability-badge.tsx'
import { unavailableReason } from '../sites/site-text.ts'
import { FirstSteps } from './first-steps.tsx'

const SiteSummary = later('SiteSummary', () => import('./site-summary.tsx'))
const Gain = later('Gain', () => import('./gain.tsx'))

const pollIntervalMs = 30_000
const sitesShown = 6

export function Overview({ who }: PageProps): Rendered {
  const whose = who.isAdmin ? 'all' : ''
  const { value: recent, error } = useResponse('GET /v1/view/jobs', { query: { whose, limit: 8 } })
  const hasJobs = recent && recent.rows.length > 0
  return (
    <>
      <PageHeader
        title="Overview"
        subtitle={`${plain(who.user)} at ${currentSiteInfo()?.site ?? 'this site'}`}
      >
        <LinkButton kind="primary" icon="plus" href={linkTo('submit')}>
          Submit job
        </LinkButton>
      </PageHeader>
      {who.isAdmin ? <SiteSummary /> : hasJobs && <JobStats counts={recent.counts} />}
      {who.isAdmin && <Gain />}
      <div class="grid with-aside">
        <div>
          {!recent ? (
            <Pending error={error} />
          ) : hasJobs ? (
            <Card
              flush
              title={who.isAdmin ? 'Recent jobs of all users' : 'Recent jobs'}
              subtitle={who.isAdmin && countsText(recent.counts)}
              actions={<a href={linkTo('jobs', { whose })}>All jobs</a>}
            >
              <div class="recent-jobs">
                <Table
                  label="recent jobs"
                  columns={who.isAdmin ? columns.toSpliced(2, 0, userColumn) : columns}
                  rows={recent.rows}
                  keyOf={({ job }) => job}
                />
              </div>
            </Card>
          ) : who.isAdmin ? (
            <Empty title="This site’s users have no jobs" icon="list">
              The jobs of other sites are listed under <a href={linkTo('guests')}>Guest jobs</a>.
            </Empty>
          ) : (
            <Card
              title="Run your first job"
              subtitle="You need only a script and its input files."
              actions={<a href={linkTo('help')}>More help</a>}
            >
              <FirstSteps />
            </Card>
          )}
        </div>
        <div>
          {recent && recent.counts.failed > 0 && <FailedJobs whose={whose} />}
          <Capacity />
        </div>
      </div>
      {!who.isAdmin && <Gain />}
    </>
  )
}

function JobStats({ counts }: Pick<JobsPage, 'counts'>): Rendered {
  const { value: money } = useResponse('GET /v1/view/money')
  const allowance =
    money?.allowances.find(
      ({ left, gets, term }) => left !== undefined && gets !== '0' && !isOver(term?.state),
    ) ?? money?.allowances.find(({ left }) => left !== undefined)
  const jobs = (kind: keyof typeof counts) => ({
    value: grouped(counts[kind]),
    unit: counts[kind] === 1 ? 'job' : 'jobs',
    href: linkTo('jobs', { kind }),
  })
  return (
    <Stats>
      <Stat label="Active" note="Pending or running" {...jobs('open')} />
      <Stat label="Done" {...jobs('done')} />
      <Stat label="Failed" {...jobs('failed')} tone={counts.failed > 0 ? 'bad' : undefined} />
      <Stat
        label="Spent in 30 days"
        value={money ? hundredths(totalAmount(money.days)) : '–'}
        unit="cr"
        note={money && `${hundredths(totalAmount(money.held))} cr reserved`}
        href={linkTo('money')}
      />
      {allowance && (
        <Stat
          label={
            allowance.project
              ? `Remaining credit in ${plain(allowance.project)}`
              : 'Remaining credit'
          }
          value={hundredths(allowance.left!)}
          unit="cr"
          note={`Of ${hundredths(allowance.gets)} cr${allowance.term ? `; ${termText(allowance.term, allowance.term.state)}` : ` this ${allowance.period}`}`}
          tone={allowance.nearlySpent && 'warn'}
          href={linkTo('money')}
        />
      )}
    </Stats>
  )
}

function JobWithId({ name, ...job }: JobSummary): Rendered {
  return (
    <span>
      <JobLink job={job.job} name={name} /> <span class="id">{briefId(job)}</span>
    </span>
  )
}

const columns: readonly Column<JobSummary>[] = [
  { title: 'Job', wide: true, cell: JobWithId },
  { title: 'State', cell: (job) => <JobBadge job={job} /> },
  { title: 'Tasks', cell: ({ tasks }) => <TaskBar tasks={tasks} /> },
  { title: 'Cost (cr)', number: true, cell: ({ spent }) => <Money amount={spent} /> },
  { title: 'Age', number: true, cell: ({ submittedEpochMs }) => <Ago at={submittedEpochMs} /> },
]

const userColumn: Column<JobSummary> = { title: 'User', cell: ({ user }) => plain(user) }

const countsText = ({ open, done, failed }: JobsPage['counts']): string =>
  `${grouped(open)} pending or running, ${grouped(done)} done, ${grouped(failed)} failed`

function FailedJobs({ whose }: { whose: 'all' | '' }): Rendered {
  const { value, error } = useResponse('GET /v1/view/jobs', {
    query: { whose, kind: 'failed', limit: 3 },
  })
  return (
    <Card
      flush
      title="Recent failures"
      actions={<a href={linkTo('jobs', { whose, kind: 'failed' })}>All failures</a>}
    >
      {value ? (
        <ul class="summary-list">
          {value.rows.map((job) => (
            <li key={job.job}>
              <JobWithId {...job} />{' '}
              <span class="note">
                <Ago at={job.endedEpochMs ?? job.submittedEpochMs} /> ago
              </span>
              <p class="note">{reasonText(job)}</p>
            </li>
          ))}
        </ul>
      ) : (
        <Pending error={error} />
      )}
    </Card>
  )
}

const freeCores = (offer: OfferRow): number => (unavailableReason(offer) ? 0 : offer.coresFree)

/** Lists the user's own site and the sites with the most free cores. */
function Capacity(): Rendered {
  const { value: offers, error } = useResponse('GET /v1/offers', { everyMs: pollIntervalMs })
  const free = offers?.reduce((sum, offer) => sum + freeCores(offer), 0) ?? 0
  const available = offers?.filter((offer) => !unavailableReason(offer)).length ?? 0
  const shown = offers
    ?.toSorted(
      (a, b) =>
        Number(b.own) - Number(a.own) || freeCores(b) - freeCores(a) || (a.site < b.site ? -1 : 1),
    )
    .slice(0, sitesShown)
  return (
    <Card
      flush
      title="Capacity"
      subtitle={offers && `${plural(free, 'core')} free at ${plural(available, 'available site')}`}
      actions={<a href={linkTo('sites')}>All sites</a>}
    >
      {shown ? (
        <ul class="summary-list">
          {shown.map((offer) => (
            <SiteLoad key={offer.site} offer={offer} />
          ))}
        </ul>
      ) : (
        <Pending error={error} />
      )}
    </Card>
  )
}

function SiteLoad({ offer }: { offer: OfferRow }): Rendered {
  const { site, coresTotal, coresFree } = offer
  return (
    <li>
      <NameLink href={linkTo(`sites/${site}`)} name={site} />{' '}
      {unavailableReason(offer) ? (
        <AvailabilityBadge offer={offer} />
      ) : (
        <>
          <span class="note">
            {grouped(coresTotal - coresFree)} of {plural(coresTotal, 'core')} busy
          </span>
          <Progress
            label={`Busy cores at ${site}`}
            value={coresTotal - coresFree}
            max={coresTotal}
          />
        </>
      )}
    </li>
  )
}
