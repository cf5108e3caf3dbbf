// The log tab of a job: live output of one or both streams, with navigation between failed tasks
// and text search.

import { useEffect, useMemo, useState } from 'preact/hooks'
import type { JobDetail } from '../../../../../protocol/api/jobs.ts'
import { formatBytes } from '../../../../../protocol/base/units.ts'
import { Ago, Refusal, Typed } from '../../shared/components.tsx'
import { Button } from '../../shared/controls.tsx'
import { briefId, capitalized, grouped } from '../../shared/format.ts'
import type { Rendered } from '../../shared/html.ts'
import { useResponse } from '../../shared/live.ts'
import { preferenceOf, setPreference } from '../../shared/preferences.ts'
import { linkTo, replaceRoute, type PageRoute } from '../../shared/route.ts'
import { download, downloadOf } from '../../shared/session.ts'
import { Badge, StateBadge } from '../../shared/status.tsx'
import { logTask } from '../commands.ts'
import { stepsFrom } from '../failed-steps.ts'
import { describeTask } from '../task-text.ts'
import { LogBox } from './log-box.tsx'
import { finderOf, foundMax, type Found } from './log-find.ts'
import { useLog, type LogReader } from './log-reader.ts'
import { bufferBytesMax, endOf, startOf } from './log-text.ts'

const streams = ['stdout', 'stderr'] as const

export function Log({ job, query }: { job: JobDetail; query: PageRoute['query'] }): Rendered {
  const task = logTask(job, query.get('task'))
  const requested = query.get('stream') ?? ''
  const stream = requested === 'stderr' || requested === 'both' ? requested : 'stdout'
  const shown = stream === 'both' ? streams : ([stream] as const)
  const logs = [useLog(job.job, task, shown[0]), useLog(job.job, task, shown[1] ?? '')] as const
  const [isWrapped, setWrapped] = useState(preferenceOf('log lines') !== 'long')
  const term = query.get('find') ?? ''
  const find = useFind(term, logs)
  const link = (change: object): string =>
    linkTo(`jobs/${job.job}/log`, { task, stream, find: term, ...change })
  const wrap = (event: Event): void => {
    const { checked } = event.target as HTMLInputElement
    setPreference('log lines', checked ? '' : 'long')
    setWrapped(checked)
  }
  const save = (one: (typeof streams)[number]): void => {
    const name = `${briefId(job)}${task === '' ? '' : `-${task}`}.${one}.txt`
    void download(
      downloadOf('GET /v1/jobs/:id/log', { id: job.job, query: { task, stream: one } }),
      name,
    )
  }
  return (
    <>
      {task !== '' && (
        <div class="bar">
          <label>
            Task{' '}
            <Typed
              type="number"
              min="0"
              value={task}
              onChange={(event) => replaceRoute(link({ task: event.currentTarget.value }))}
            />
          </label>
          <TaskNow job={job} task={task} />
          {job.tasks.failed > 0 && (
            <FailedSteps job={job} task={Number(task)} linkOf={(to) => link({ task: to })} />
          )}
        </div>
      )}
      <div class="bar">
        <nav class="tabs" aria-label="output stream">
          {[...streams, 'both'].map((one) => (
            <a href={link({ stream: one })} aria-current={one === stream ? 'page' : undefined}>
              {one === 'both' ? 'Both' : one}
            </a>
          ))}
        </nav>
        <FindBar
          key={job.job}
          find={find}
          term={term}
          change={(text) => replaceRoute(link({ find: text }))}
        />
        <label>
          <input type="checkbox" checked={isWrapped} onChange={wrap} /> Wrap lines
        </label>
      </div>
      <div class="logs">
        {shown.map((one, index) => (
          <section class="card" key={one}>
            <Head
              log={logs[index === 0 ? 0 : 1]}
              isEnded={job.endedEpochMs !== undefined}
              name={one}
              save={() => save(one)}
            />
            <LogBox
              key={`${task}/${one}`}
              log={logs[index === 0 ? 0 : 1]}
              term={term}
              isWrapped={isWrapped}
              found={find.index === index ? find.found : undefined}
              label={`${one}${task === '' ? '' : ` of task ${task}`}`}
            />
          </section>
        ))}
      </div>
    </>
  )
}

function FailedSteps({
  job,
  task,
  linkOf,
}: {
  job: JobDetail
  task: number
  linkOf: (task: number) => string
}): Rendered {
  const { before, after, label } = stepsFrom(job, task)
  const step = (to: number | undefined, sign: string, name: string): Rendered =>
    to === undefined ? (
      <span class="off" aria-hidden="true">
        {sign}
      </span>
    ) : (
      <a href={linkOf(to)} aria-label={`${name} failed task, ${to}`}>
        {sign}
      </a>
    )
  return (
    <nav class="steps" aria-label="failed tasks">
      {step(before, '◀', 'previous')}
      <span class="failed">{capitalized(label)}</span> {step(after, '▶', 'next')}
    </nav>
  )
}

/** Shows the state of the task whose output is displayed. */
function TaskNow({ job, task }: { job: JobDetail; task: string }): Rendered {
  const { value, error } = useResponse('GET /v1/jobs/:id', { id: job.job, query: { tasks: task } })
  if (error || !value) return <span />
  const [row] = value.taskRows
  if (!row) return <StateBadge state="waiting" />
  const { state, site, startedEpochMs: at, endedEpochMs: until } = row
  const words = describeTask(row, job.memoryMib)
  return (
    <span>
      <StateBadge state={state} />
      {words !== '' && ` ${capitalized(words)} ·`}{' '}
      <span class="note">
        {site}
        {at !== undefined && (
          <>
            , elapsed <Ago at={at} until={until} />
          </>
        )}
      </span>
    </span>
  )
}

function Head({
  log: { text, isLoaded, isOver, error },
  isEnded,
  name,
  save,
}: {
  log: LogReader
  isEnded: boolean
  name: string
  save: () => void
}): Rendered {
  const isCut = startOf(text) > 0
  return (
    <>
      <p class="head">
        <b>{name}</b>{' '}
        {isOver || isEnded ? (
          <Badge>Ended</Badge>
        ) : (
          isLoaded && !error && <Badge tone="busy">Live</Badge>
        )}
        {isCut && (
          <span class="note">
            Scroll up for the first {formatBytes(startOf(text))}
            {text.firstLine === undefined && ' and for line numbers'}.
          </span>
        )}
        <Button small icon="download" onClick={save} aria-label={`Download ${name}`}>
          Download
        </Button>
      </p>
      {error && <Refusal error={error} />}
    </>
  )
}

interface Find {
  readonly count: number
  /** Index of the current match; -1 if there is none. */
  readonly at: number
  readonly found?: Found
  /** Index of the log that contains the match. */
  readonly index?: number
  /** Whether earlier output was not searched. */
  readonly isPart: boolean
  step(by: 1 | -1): void
}

function useFind(term: string, logs: readonly LogReader[]): Find {
  const finder = useMemo(() => finderOf(term), [term])
  const [chosen, setChosen] = useState<Found & { readonly index: number }>()
  const matches = logs.flatMap(({ text }, index) =>
    finder(text.blocks).map((found) => ({ ...found, index })),
  )
  const at = matches.findIndex(
    (one) => one.index === chosen?.index && one.from === chosen.from && one.start === chosen.start,
  )
  // Loads earlier output, up to the page's limit, so that it is searched too.
  useEffect(() => {
    if (term === '') return
    for (const { text, older } of logs) {
      if (startOf(text) > 0 && endOf(text) - startOf(text) < bufferBytesMax * 0.9) older()
    }
  }, [term, logs[0]?.text, logs[1]?.text])
  const found = matches[at]
  return {
    count: matches.length,
    at,
    ...(found && { found, index: found.index }),
    isPart: logs.some(({ text }) => startOf(text) > 0),
    step: (by) => setChosen(matches.at(at < 0 ? Math.min(by, 0) : (at + by) % matches.length)),
  }
}

function FindBar({
  find: { count, at, isPart, step },
  term,
  change,
}: {
  find: Find
  term: string
  change: (term: string) => void
}): Rendered {
  const press = (event: KeyboardEvent): void => {
    if (event.key === 'Enter' && count > 0) step(event.shiftKey ? -1 : 1)
  }
  const all = count >= foundMax ? `${grouped(foundMax)} or more` : grouped(count)
  return (
    <span class="find">
      <label>
        Find{' '}
        <input
          type="search"
          value={term}
          onKeyDown={press}
          onInput={(event) => change(event.currentTarget.value)}
        />
      </label>
      {term !== '' && (
        <span class="note" role="status">
          {count === 0 ? 'no matches' : at < 0 ? all : `${grouped(at + 1)} of ${all}`}
          {isPart && ' in the loaded part'}
        </span>
      )}
      {count > 0 && (
        <>
          <Button small aria-label="previous match" onClick={() => step(-1)}>
            ▲
          </Button>
          <Button small aria-label="next match" onClick={() => step(1)}>
            ▼
          </Button>
        </>
      )}
    </span>
  )
}
