// The form for the arguments of `gridnode move` and `gridnode signal`.

import type { JobSummary } from '../../../http/api/jobs.ts'
import { plain, plural } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { actionsFor, signals } from './available-actions.ts'
import type { RequestOptions } from './job-requests.ts'
import { movedText } from './move-text.ts'

const namesMax = 10

export function namesOf(jobs: readonly JobSummary[]): string {
  const names = jobs.slice(0, namesMax).map(({ name, job }) => plain(name) || job.slice(0, 4))
  return `${names.join(', ')}${jobs.length > namesMax ? ' …' : ''}`
}

export function RequestForm({
  verb,
  jobs,
  tasks,
  send,
}: {
  verb: 'move' | 'signal'
  jobs: readonly JobSummary[]
  tasks: string | undefined
  send: (options: RequestOptions) => void
}): Shown {
  const isMove = verb === 'move'
  const label = isMove ? 'Move' : 'Signal'
  const targets = jobs.filter((job) => actionsFor(job).includes('move'))
  const what =
    tasks !== undefined
      ? `tasks ${tasks}`
      : targets.length > 1
        ? plural(targets.length, 'job')
        : jobs.length > 1
          ? namesOf(targets)
          : 'the job'
  const submit = (event: SubmitEvent): void => {
    event.preventDefault()
    const { elements } = event.target as HTMLFormElement
    const { value } = elements.namedItem('what') as HTMLInputElement
    const sites = value
      .split(',')
      .map((site) => site.trim())
      .filter((site) => site !== '')
    send(isMove ? { sites } : { signal: value })
  }
  return (
    <form onSubmit={submit}>
      <h2>
        {label} {what}
      </h2>
      {isMove && targets.length > 1 && <p class="note">{namesOf(targets)}</p>}
      {isMove && (
        <p>
          {tasks === undefined
            ? movedText(targets)
            : 'Running tasks among them will be terminated and restarted elsewhere. Usage so ' +
              'far is charged.'}
        </p>
      )}
      <label>
        <span class="note">
          {isMove ? 'target sites (comma-separated; empty for any other site)' : 'signal'}
        </span>{' '}
        {isMove ? (
          <input name="what" />
        ) : (
          <select name="what">
            {signals.map((name) => (
              <option key={name}>{name}</option>
            ))}
          </select>
        )}
      </label>
      <p class="choices">
        <button class="plain strong">
          {label} {what}
        </button>{' '}
        <button
          type="button"
          class="plain"
          onClick={(event: Event) => (event.target as Element).closest('dialog')?.close()}
        >
          Close
        </button>
      </p>
    </form>
  )
}
