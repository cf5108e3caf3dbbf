// What the tasks of a job write: one stream or both, as it appears, with a way from one failed task
// to the next, and to words in the text.

import { useEffect, useMemo, useState } from 'preact/hooks'
import { formatBytes } from '../../../../../protocol/base/units.ts'
import type { JobDetail, TaskRow } from '../../../../http/api/jobs.ts'
import { Ago, Refusal, StateMark, Typed } from '../../shared/components.tsx'
import { grouped } from '../../shared/format.ts'
import type { Shown } from '../../shared/html.ts'
import { useAnswer } from '../../shared/live.ts'
import { choiceOf, choose } from '../../shared/preferences.ts'
import { linkTo, replacePlace, withQuery, type Place } from '../../shared/route.ts'
import { download } from '../../shared/session.ts'
import { logTask } from '../commands.ts'
import { stepsFrom } from '../failed-steps.ts'
import { taskWords } from '../task-text.ts'
import { LogBox } from './log-box.tsx'
import { finderOf, foundMax, type Found } from './log-find.ts'
import { useLog, type LogReader } from './log-reader.ts'
import { endOf, keptBytesMax, startOf } from './log-text.ts'

const streams = ['stdout', 'stderr'] as const

export function Log({ job, query }: { job: JobDetail; query: Place['query'] }): Shown {
  const task = logTask(job, query.get('task'))
  const asked = query.get('stream') ?? ''
  const stream = ['stderr', 'both'].includes(asked) ? asked : 'stdout'
  const shown = stream === 'both' ? streams : [stream]
  const logs = [useLog(job.job, task, shown[0]!), useLog(job.job, task, shown[1] ?? '')] as const
  const [isWrapped, setWrapped] = useState(choiceOf('log lines') !== 'long')
  const words = query.get('find') ?? ''
  const find = useFind(words, logs)
  const link = (change: object): string =>
    linkTo(`jobs/${job.job}/log`, { task, stream, find: words, ...change })
  const wrap = (event: Event): void => {
    const { checked } = event.target as HTMLInputElement
    choose('log lines', checked ? '' : 'long')
    setWrapped(checked)
  }
  const save = (one: string): void => {
    const name = `${job.job.slice(0, 4)}${task === '' ? '' : `-${task}`}.${one}.txt`
    void download(withQuery(`/v1/jobs/${job.job}/log`, { task, stream: one }), name)
  }
  return (
    <>
      {task !== '' && (
        <div class="bar">
          <label>
            task{' '}
            <Typed
              type="number"
              min="0"
              value={task}
              onChange={(event: Event) =>
                replacePlace(link({ task: (event.target as HTMLInputElement).value }))
              }
            />
          </label>
          <TaskNow job={job} task={task} />
          {job.tasks.failed > 0 && (
            <FailedSteps
              job={job}
              task={Number(task)}
              linkOf={(to: number) => link({ task: to })}
            />
          )}
        </div>
      )}
      <div class="bar">
        <nav class="tabs" aria-label="which output">
          {[...streams, 'both'].map((one) => (
            <a href={link({ stream: one })} aria-current={one === stream ? 'page' : undefined}>
              {one}
            </a>
          ))}
        </nav>
        <FindBar
          key={job.job}
          find={find}
          words={words}
          change={(text: string) => replacePlace(link({ find: text }))}
        />
        <label>
          <input type="checkbox" checked={isWrapped} onChange={wrap} /> wrap
        </label>
      </div>
      <div class="logs">
        {shown.map((one, index) => (
          <section key={one}>
            <Head
              log={logs[index === 0 ? 0 : 1]}
              isEnded={job.endedEpochMs !== undefined}
              name={one}
              save={() => save(one)}
            />
            <LogBox
              key={`${task}/${one}`}
              log={logs[index === 0 ? 0 : 1]}
              words={words}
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
}): Shown {
  const { before, after, words } = stepsFrom(job, task)
  const step = (to: number | undefined, sign: string, name: string): Shown =>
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
      <span class="failed">{words}</span> {step(after, '▶', 'next')}
    </nav>
  )
}

/** How the task is whose output this is. */
function TaskNow({ job, task }: { job: JobDetail; task: string }): Shown {
  const { value, error } = useAnswer<JobDetail>(`v1/jobs/${job.job}?tasks=${task}`)
  if (error || !value) return <span />
  const [row] = value.taskRows
  if (!row) return <StateMark state="waiting" />
  const { state, site, startedEpochMs: at, endedEpochMs: until }: TaskRow = row
  const words = taskWords(row, job.memoryMib)
  return (
    <span>
      <StateMark state={state} />
      {words !== '' && `: ${words}`}{' '}
      <span class="note">
        {site}
        {at !== undefined && (
          <>
            , ran <Ago at={at} until={until} />
          </>
        )}
      </span>
    </span>
  )
}

function Head({
  log: { text, isThere, isOver, error },
  isEnded,
  name,
  save,
}: {
  log: LogReader
  isEnded: boolean
  name: string
  save: () => void
}): Shown {
  const isCut = startOf(text) > 0
  return (
    <>
      <p class="head">
        <b>{name}</b>{' '}
        <span class="note">
          {isOver || isEnded ? 'ended' : isThere && !error ? '● live' : ''}
          {isCut && `, from ${formatBytes(startOf(text))} on: scroll up for what is older`}
        </span>
        <button type="button" class="link" onClick={save} aria-label={`save as a file: ${name}`}>
          save as a file
        </button>
      </p>
      {error && <Refusal error={error} />}
    </>
  )
}

interface Find {
  readonly count: number
  /** From 0 on; -1: none is shown. */
  readonly at: number
  readonly found?: Found
  /** Of the log that has it. */
  readonly index?: number
  /** Something older is not looked through. */
  readonly isPart: boolean
  step(by: 1 | -1): void
}

function useFind(words: string, logs: readonly LogReader[]): Find {
  const finder = useMemo(() => finderOf(words), [words])
  const [chosen, setChosen] = useState<Found & { readonly index: number }>()
  const places = logs.flatMap(({ text }, index) =>
    finder(text.blocks).map((found) => ({ ...found, index })),
  )
  const at = places.findIndex(
    (one) => one.index === chosen?.index && one.from === chosen.from && one.start === chosen.start,
  )
  // What is looked for may stand in older text, of which as much is brought as the page keeps.
  useEffect(() => {
    if (words === '') return
    for (const { text, older } of logs) {
      if (startOf(text) > 0 && endOf(text) - startOf(text) < keptBytesMax * 0.9) older()
    }
  }, [words, logs[0]?.text, logs[1]?.text])
  const found = places[at]
  return {
    count: places.length,
    at,
    ...(found && { found, index: found.index }),
    isPart: logs.some(({ text }) => startOf(text) > 0),
    step: (by) => setChosen(places.at(at < 0 ? Math.min(by, 0) : (at + by) % places.length)),
  }
}

function FindBar({
  find: { count, at, isPart, step },
  words,
  change,
}: {
  find: Find
  words: string
  change: (words: string) => void
}): Shown {
  const press = (event: KeyboardEvent): void => {
    if (event.key === 'Enter' && count > 0) step(event.shiftKey ? -1 : 1)
  }
  const all = count >= foundMax ? `${grouped(foundMax)} or more` : grouped(count)
  return (
    <span class="find">
      <label>
        find{' '}
        <input
          type="search"
          value={words}
          onKeyDown={press}
          onInput={(event: Event) => change((event.target as HTMLInputElement).value)}
        />
      </label>
      {words !== '' && (
        <span class="note" role="status">
          {count === 0 ? 'not there' : at < 0 ? all : `${grouped(at + 1)} of ${all}`}
          {isPart && ' in the last part'}
        </span>
      )}
      {count > 0 && (
        <>
          <button type="button" class="plain" aria-label="previous place" onClick={() => step(-1)}>
            ▲
          </button>
          <button type="button" class="plain" aria-label="next place" onClick={() => step(1)}>
            ▼
          </button>
        </>
      )}
    </span>
  )
}
