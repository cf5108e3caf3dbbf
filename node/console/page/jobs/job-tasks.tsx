// The tasks tab of a job: its problems, key metrics, a map of all tasks, and a list of some of them.

import type { JobDetail, TaskRow } from '../../../../protocol/api/jobs.ts'
import { stateText } from '../../../../protocol/api/shown-state.ts'
import { Ago, Table, Typed, type Column } from '../shared/components.tsx'
import { LinkButton } from '../shared/controls.tsx'
import { capitalized, grouped, plain } from '../shared/format.ts'
import type { Inside, Rendered } from '../shared/html.ts'
import { Card } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo, type PageRoute } from '../shared/route.ts'
import { Empty, Pending, StateBadge } from '../shared/status.tsx'
import { TaskActions } from './job-actions.tsx'
import { JobFacts, JobStats, QueuePosition, RentalBooking } from './job-facts.tsx'
import { JobFailures } from './job-failures.tsx'
import { JobInputs, Transfers } from './job-inputs.tsx'
import { JobProblems } from './job-problems.tsx'
import { TaskFields } from './task-map.tsx'
import { describeTask } from './task-text.ts'

const states = ['done', 'running', 'returning', 'queued', 'waiting', 'failed', 'cancelled'] as const

/** Maximum number of tasks listed individually. */
const rowsMax = 10
/** Number of map cells: six rows, or eight on a narrow screen. */
const fieldsMax = innerWidth < 740 ? 42 : 240

export function JobTasks({ job, query }: { job: JobDetail; query: PageRoute['query'] }): Rendered {
  const chosen = rangesIn(query.get('tasks') ?? '')
  const choose = (tasks: string): void => {
    location.hash = linkTo(`jobs/${job.job}`, { tasks })
  }
  const { tasks } = job
  return (
    <>
      <JobProblems job={job} />
      <RentalBooking job={job} />
      <JobStats job={job} />
      <QueuePosition job={job} />
      <Transfers job={job} />
      {tasks.total > 1 && (
        <Card title="Task map" actions={<TaskRangeInput chosen={chosen} choose={choose} />}>
          <div class="row counts-line">
            {states
              .filter((state) => tasks[state] > 0)
              .map((state) => (
                <StateBadge
                  key={state}
                  state={state}
                  label={`${grouped(tasks[state])} ${stateText(state)}`}
                />
              ))}
          </div>
          <MapOf job={job} chosen={chosen} choose={choose} />
        </Card>
      )}
      {chosen !== '' ? (
        <Chosen job={job} numbers={chosen} />
      ) : tasks.failed > 0 ? (
        <Failed job={job} from={Number(query.get('failed') ?? 0) || 0} />
      ) : (
        <FirstRows job={job} />
      )}
      <div class="grid">
        <JobFacts job={job} />
        <JobInputs job={job} />
      </div>
    </>
  )
}

const rangesPattern = '[0-9]+(-[0-9]+)?(,[0-9]+(-[0-9]+)?)*'

/** Validates task ranges, which come from the URL and are untrusted. */
function rangesIn(text: string): string {
  return new RegExp(`^${rangesPattern}$`).test(text) ? text : ''
}

interface TaskSelection {
  readonly chosen: string
  readonly choose: (numbers: string) => void
}

/** An input for task ranges, in command-line syntax. */
function TaskRangeInput({ chosen, choose }: TaskSelection): Rendered {
  const change = (event: Event): void => {
    const input = event.target as HTMLInputElement
    if (input.reportValidity()) choose(input.value)
  }
  return (
    <label class="search">
      Show tasks{' '}
      <Typed
        size={12}
        value={chosen}
        onChange={change}
        placeholder="e.g. 3-5,9"
        title="Numbers and ranges, such as 3-5,9"
        pattern={rangesPattern}
      />
    </label>
  )
}

function FirstRows({ job }: { job: JobDetail }): Rendered | null {
  const { taskRows, tasks } = job
  if (taskRows.length === 0) return null
  // Tasks that are in progress are of more interest than finished ones.
  const rows = taskRows
    .toSorted((a, b) => Number(a.state === 'done') - Number(b.state === 'done'))
    .slice(0, rowsMax)
  const about =
    rows.length < tasks.total &&
    `${rows.length} of ${grouped(tasks.total)}. Select others in the task map.`
  return (
    <Card title={tasks.total > 1 ? 'Tasks' : 'Task'} subtitle={about} flush>
      <Rows job={job} rows={rows} label="tasks" />
    </Card>
  )
}

function MapOf({ job, chosen, choose }: TaskSelection & { job: JobDetail }): Rendered {
  const { value } = useResponse('GET /v1/view/jobs/:id/map', {
    id: job.job,
    query: { fields: fieldsMax },
  })
  return value ? <TaskFields map={value} chosen={chosen} choose={choose} /> : <div class="fields" />
}

/** @param from the first task on this page */
function Failed({ job, from }: { job: JobDetail; from: number }): Rendered {
  const known = job.taskRows.filter(({ state }) => state === 'failed')
  const rows = known.filter(({ task }) => task >= from).slice(0, rowsMax + 1)
  const isKnown = rows.length > rowsMax || known.length === job.tasks.failed
  return (
    <Card title={job.tasks.total > 1 ? 'Failed tasks' : 'Task'} flush>
      {isKnown ? <FailedRows job={job} rows={rows} /> : <FailedBeyond job={job} from={from} />}
    </Card>
  )
}

/** Loads the failed tasks that exceed the number included in the job response. */
function FailedBeyond({ job, from }: { job: JobDetail; from: number }): Rendered {
  const { value, error } = useResponse('GET /v1/view/jobs/:id/tasks', {
    id: job.job,
    query: { state: 'failed', from, limit: rowsMax + 1 },
  })
  return value ? <FailedRows job={job} rows={value.rows} /> : <Pending error={error} />
}

/** @param rows the rows to show, plus one if there is a next page */
function FailedRows({ job, rows }: { job: JobDetail; rows: readonly TaskRow[] }): Rendered {
  const next = rows[rowsMax]?.task
  return (
    <>
      <Rows job={job} rows={rows.slice(0, rowsMax)} label="failed tasks" />
      {next !== undefined && (
        <div class="row">
          <LinkButton small href={linkTo(`jobs/${job.job}`, { failed: next })}>
            Next page, from task {next}
          </LinkButton>
        </div>
      )}
    </>
  )
}

function Chosen({ job, numbers }: { job: JobDetail; numbers: string }): Rendered {
  const { value, error } = useResponse('GET /v1/jobs/:id', {
    id: job.job,
    query: { tasks: numbers.split(',') },
  })
  const title = `${/^\d+$/.test(numbers) ? 'Task' : 'Tasks'} ${numbers}`
  const actions = <TaskActions key={numbers} job={job} tasks={numbers} />
  return (
    <>
      {job.failuresUnread && value && <JobFailures job={value} />}
      <Card title={title} actions={job.endedEpochMs === undefined && actions} flush>
        {!value ? (
          <Pending error={error} />
        ) : value.taskRows.length > 0 ? (
          <Rows job={job} rows={value.taskRows} label={`tasks ${numbers}`} />
        ) : (
          <Empty title="Not started" icon="clock">
            No site has received these tasks. The job has tasks {job.taskNumbers}.
          </Empty>
        )}
      </Card>
    </>
  )
}

function Rows({
  job,
  rows,
  label,
}: {
  job: JobDetail
  rows: readonly TaskRow[]
  label: string
}): Rendered {
  const columns: readonly Column<TaskRow>[] = [
    { title: 'Task', number: true, cell: ({ task }) => String(task) },
    { title: 'State', cell: ({ state }) => <StateBadge state={state} /> },
    { title: 'Site', cell: ({ site }) => site },
    {
      title: 'Elapsed',
      number: true,
      cell: ({ startedEpochMs, endedEpochMs }) =>
        startedEpochMs === undefined ? '–' : <Ago at={startedEpochMs} until={endedEpochMs} />,
    },
    {
      title: 'Details',
      wide: true,
      cell: (row) =>
        capitalized(describeTask(row, job.memoryMib)) +
        (row.message ? `: ${plain(row.message)}` : ''),
    },
    { title: 'Log', plain: true, cell: (row) => !job.isSummary && logLink(job, row) },
  ]
  return <Table label={label} columns={columns} rows={rows} keyOf={(row) => row.task} />
}

function logLink({ job, tasks }: JobDetail, { task, state }: TaskRow): Inside {
  const which = { task: tasks.total > 1 ? task : '', stream: state === 'failed' ? 'both' : '' }
  return (
    <a href={linkTo(`jobs/${job}/log`, which)}>
      Log<span class="unseen"> of task {task}</span>
    </a>
  )
}
