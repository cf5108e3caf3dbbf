// Lists the working directory of a running task, and shows the start of its files, like `job peek`.

import { useEffect, useState } from 'preact/hooks'
import type { JobDetail } from '../../../../../protocol/api/jobs.ts'
import { formatBytes } from '../../../../../protocol/base/units.ts'
import { Ago, Refusal, Table, Typed, type Column } from '../../shared/components.tsx'
import { Button, LinkButton } from '../../shared/controls.tsx'
import { grouped, plain } from '../../shared/format.ts'
import type { Rendered } from '../../shared/html.ts'
import { Card } from '../../shared/layout.tsx'
import { useResponse } from '../../shared/live.ts'
import { linkTo, type PageRoute } from '../../shared/route.ts'
import { asRefused, type Refused } from '../../shared/session.ts'
import { Empty, Pending } from '../../shared/status.tsx'
import { peekTask } from '../job-requests.ts'
import { entriesMax, readPeek, type Peeked, type PeekedEntry } from './peeked.ts'

export function RunningFiles({
  job,
  query,
}: {
  job: JobDetail
  query: PageRoute['query']
}): Rendered | null {
  // The job's own rows may all be taken by failed tasks.
  const { value } = useResponse('GET /v1/view/jobs/:id/tasks', {
    id: job.job,
    query: { state: 'running', limit: 1 },
  })
  const chosen = query.get('task') ?? ''
  const first =
    job.taskRows.find(({ state }) => state === 'running' || state === 'suspended') ?? value?.rows[0]
  const task = /^\d{1,9}$/.test(chosen) ? Number(chosen) : first?.task
  const path = query.get('path') ?? ''
  return task === undefined ? null : (
    <TaskFiles key={`${task}/${path}`} job={job} task={task} path={path} />
  )
}

function TaskFiles({ job, task, path }: { job: JobDetail; task: number; path: string }): Rendered {
  const [{ value, error }, setState] = useState<{ value?: Peeked; error?: Refused }>({})
  const load = (): void => {
    peekTask(job, { task, path })
      .then((response) => setState({ value: readPeek(response) }))
      .catch((cause: unknown) => setState({ error: asRefused(cause) }))
  }
  useEffect(load, [job.job])
  const linkOf = (to: string): string => linkTo(`jobs/${job.job}/results`, { task, path: to })
  const choose = (event: Event): void => {
    location.hash = linkTo(`jobs/${job.job}/results`, {
      task: (event.target as HTMLInputElement).value,
    })
  }
  const isArray = job.tasks.total > 1
  return (
    <Card
      title={isArray ? `Files of running task ${task}` : 'Files of the running job'}
      subtitle={
        plain(path) ||
        'The working directory at the host. Outputs can be downloaded when the task has finished.'
      }
      actions={
        <>
          {isArray && (
            <label class="from">
              Task <Typed type="number" min="0" value={String(task)} onChange={choose} />
            </label>
          )}
          {path !== '' && (
            <LinkButton href={linkOf(path.split('/').slice(0, -1).join('/'))}>Up</LinkButton>
          )}
          <Button onClick={load}>Refresh</Button>
        </>
      }
      flush={value?.kind === 'directory'}
    >
      {error ? (
        <Refusal error={error} />
      ) : value ? (
        <Contents peeked={value} linkOf={(name) => linkOf(path ? `${path}/${name}` : name)} />
      ) : (
        <Pending error={undefined} />
      )}
    </Card>
  )
}

function Contents({
  peeked,
  linkOf,
}: {
  peeked: Peeked
  linkOf: (name: string) => string
}): Rendered {
  if (peeked.kind === 'file') {
    const { text, shownBytes, sizeBytes } = peeked
    if (!text)
      return (
        <Empty
          title={sizeBytes ? 'No preview of a binary file' : 'The file is empty'}
          icon="file"
        />
      )
    return (
      <>
        {shownBytes < sizeBytes && (
          <p class="note">
            The first {formatBytes(shownBytes)} of {formatBytes(sizeBytes)}.
          </p>
        )}
        <pre class="text" tabIndex={0} aria-label="file contents">
          {plain(text)}
        </pre>
      </>
    )
  }
  if (peeked.entries.length === 0) return <Empty title="The directory is empty" icon="file" />
  const columns: readonly Column<PeekedEntry>[] = [
    {
      title: 'File',
      wide: true,
      cell: ({ name, kind }) =>
        kind === 'other' ? (
          plain(name)
        ) : (
          <a href={linkOf(name)}>{plain(kind === 'directory' ? `${name}/` : name)}</a>
        ),
    },
    {
      title: 'Size',
      number: true,
      cell: ({ kind, sizeBytes }) => (kind === 'file' ? formatBytes(sizeBytes) : '–'),
    },
    {
      title: 'Changed',
      number: true,
      cell: ({ modifiedEpochMs }) => (
        <span>
          <Ago at={modifiedEpochMs} /> ago
        </span>
      ),
    },
  ]
  return (
    <>
      <Table
        label="working directory"
        columns={columns}
        rows={peeked.entries}
        keyOf={({ name }) => name}
      />
      {peeked.entries.length === entriesMax && (
        <p class="text">At most {grouped(entriesMax)} files are listed.</p>
      )}
    </>
  )
}
