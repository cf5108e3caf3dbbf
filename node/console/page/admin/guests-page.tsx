// The Guest jobs page: everything that runs or is queued at this site, its bids and its blocks.
// An administrator can end a job, or block its owner or site.

import type { HostedJobRow } from '../../../../protocol/api/guests.ts'
import { formatBytes, formatDuration } from '../../../../protocol/base/units.ts'
import { sendJobRequest } from '../jobs/job-requests.ts'
import { Ago, CommandFooter } from '../shared/components.tsx'
import { Button, Field } from '../shared/controls.tsx'
import { clockText, grouped, plain, plural } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, PageHeader, Stat, Stats } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo } from '../shared/route.ts'
import { call, currentSiteInfo } from '../shared/session.ts'
import {
  labeled,
  numberColumn,
  SortedTable,
  sumColumn,
  textColumn,
} from '../shared/sorted-table.tsx'
import { Empty, Pending, StateBadge } from '../shared/status.tsx'
import { actionColumn } from './action-column.tsx'
import { ReasonInput, useActions, type Action, type Ask } from './actions.tsx'
import { Bids } from './bids.tsx'
import { block, Blocks } from './blocks.tsx'

const pollIntervalMs = 5_000

export function Guests(): Rendered {
  const { value, error } = useResponse('GET /v1/view/guests', { everyMs: pollIntervalMs })
  const [ask, outcome] = useActions()
  if (!value) return <Pending title="Guest jobs" error={error} />
  const { jobs, total, running, waiting, cores, guestCores } = value
  return (
    <>
      <PageHeader
        title="Guest jobs"
        subtitle="Everything that gridnode runs or has queued on this cluster, including this site’s own jobs."
      >
        <Button onClick={() => ask(block)}>Block a user or site…</Button>
      </PageHeader>
      {outcome}
      <Stats>
        <Stat label="Jobs" value={grouped(total)} />
        <Stat label="Running tasks" value={grouped(running)} />
        <Stat label="Queued tasks" value={grouped(waiting)} />
        <Stat
          label="Cores in use"
          value={grouped(cores)}
          note={`${grouped(guestCores)} by guests`}
        />
      </Stats>
      {total === 0 ? (
        <Empty title="No jobs on this cluster" icon="server">
          Jobs appear here when this site wins a bid. The bids below show why it lost or refused.
        </Empty>
      ) : (
        <Card flush>
          <SortedTable
            label="jobs on this cluster"
            columns={columnsOf(ask)}
            rows={jobs}
            keyOf={({ contract }) => contract}
            file="guests.csv"
          />
          {total > jobs.length && (
            <p class="note">{plural(total - jobs.length, 'more job')} not listed.</p>
          )}
        </Card>
      )}
      <Bids />
      <Blocks ask={ask} />
      <CommandFooter line="gridnode admin guests" />
    </>
  )
}

const isOwn = ({ home }: HostedJobRow): boolean => home === currentSiteInfo()?.site

function columnsOf(ask: Ask) {
  type Row = HostedJobRow
  return [
    {
      ...textColumn<Row>('job', ({ name }) => name),
      wide: true,
      cell: (row: Row) => (
        <>
          {isOwn(row) ? (
            <a href={linkTo(`jobs/${row.job}`)}>{plain(row.name)}</a>
          ) : (
            <b>{plain(row.name)}</b>
          )}
          <div class="id">{row.job}</div>
        </>
      ),
    },
    textColumn<Row>(
      'site',
      ({ home }) => home,
      (row) => (
        <>
          {row.home}
          {isOwn(row) && <div class="note">this site</div>}
        </>
      ),
    ),
    textColumn<Row>(
      'owner',
      ({ owner }) => owner,
      ({ owner, project, account }) => (
        <>
          {plain(owner)}
          {project && <div class="note">project {plain(project)}</div>}
          {account && <div class="note">runs as {plain(account)}</div>}
        </>
      ),
    ),
    {
      ...numberColumn<Row>('running', ({ running }) => running, stateOf),
      title: 'State',
      number: false,
    },
    {
      ...numberColumn<Row>('task cores', ({ task }) => task.cores, resourcesOf),
      title: 'Per task',
      number: false,
    },
    labeled(
      'Local job ID',
      textColumn<Row>('local_ids', ({ localIds }) => localIds.join(' '), localIdsOf),
    ),
    labeled(
      'Age',
      numberColumn<Row>(
        'since_epoch_ms',
        ({ sinceEpochMs }) => sinceEpochMs,
        ({ sinceEpochMs }) => <Ago at={sinceEpochMs} />,
      ),
    ),
    sumColumn<Row>('reserved', ({ held }) => BigInt(held)),
    actionColumn<Row>(
      'End',
      ({ name }) => plain(name),
      (row) => ask(isOwn(row) ? cancelOwn(row) : endGuest(row)),
    ),
  ]
}

function stateOf({ running, waiting, rental, copies }: HostedJobRow): Rendered {
  const counts = [
    running > 0 && `${grouped(running)} running`,
    waiting > 0 && `${grouped(waiting)} queued`,
  ]
  return (
    <>
      <StateBadge
        state={running > 0 ? 'running' : 'queued'}
        label={rental && running === 0 ? 'Booked' : undefined}
      />
      {running + waiting > 1 && <div class="note">{counts.filter(Boolean).join(', ')}</div>}
      {copies && <div class="note">sibling; also queued elsewhere</div>}
      {rental && (
        <div class="note">
          rented {clockText(rental.startEpochMs)} to {clockText(rental.endEpochMs)}
        </div>
      )}
    </>
  )
}

function resourcesOf({
  task: { cores, gpus, memoryMib, walltimeSeconds },
}: HostedJobRow): Rendered {
  return (
    <>
      {plural(cores, 'core')}
      {gpus > 0 && `, ${plural(gpus, 'GPU')}`}
      <div class="note">
        {formatBytes(memoryMib * 2 ** 20)}, {formatDuration(walltimeSeconds)}
      </div>
    </>
  )
}

function localIdsOf({ localIds }: HostedJobRow): Rendered {
  const [first, ...more] = localIds.map(plain)
  if (first === undefined) return <span class="note">not submitted</span>
  return (
    <span title={localIds.map(plain).join(' ')}>
      <code class="local-id">{first}</code>
      {more.length > 0 && <div class="note">and {more.length} more</div>}
    </span>
  )
}

function endGuest({ job, name, owner, home, running, waiting }: HostedJobRow): Action {
  return {
    title: `End ${plain(name)}?`,
    label: 'End job',
    isDanger: true,
    content: (
      <>
        <p>
          This cancels {plural(running + waiting, 'task')} of {plain(owner)} from {home} on this
          cluster. The job may continue at other sites, but cannot start here again for one day.
        </p>
        <Field label="Reason" hint="Shown to the job's owner.">
          <ReasonInput />
        </Field>
      </>
    ),
    async run(field) {
      const body = { id: job, reason: field('reason') }
      const { tasks } = await call('POST /v1/guests/end', { body })
      return `Ending ${plural(tasks, 'task')} of ${name}. ${owner} at ${home} sees your reason.`
    },
  }
}

/** A job of this site would only be placed again, so it is cancelled at its home. */
function cancelOwn({ job, name, owner }: HostedJobRow): Action {
  return {
    title: `End ${plain(name)}?`,
    label: 'Cancel job',
    isDanger: true,
    content: (
      <p>
        {plain(owner)} submitted this job at this site. This cancels the entire job, including its
        tasks at other sites. Its history shows who cancelled it.
      </p>
    ),
    async run() {
      await sendJobRequest({ job, user: owner }, 'cancel')
      return `Cancelled ${name}.`
    },
  }
}
