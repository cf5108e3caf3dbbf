// What `gridnode move` and `gridnode signal` have to be told.

import type { JobSummary } from '../../../http/api/jobs.ts'
import { plain, plural } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { ordersFor, signals } from './available-actions.ts'
import type { Constraint } from './job-requests.ts'
import { movedText } from './moved-text.ts'

const namesMax = 10

export function namesOf(jobs: readonly JobSummary[]): string {
  const names = jobs.slice(0, namesMax).map(({ name, job }) => plain(name) || job.slice(0, 4))
  return `${names.join(', ')}${jobs.length > namesMax ? ' …' : ''}`
}

export function AskForm({
  verb,
  jobs,
  tasks,
  give,
}: {
  verb: 'move' | 'signal'
  jobs: readonly JobSummary[]
  tasks: string | undefined
  give: (constraint: Constraint) => void
}): Shown {
  const isMove = verb === 'move'
  const word = isMove ? 'Move' : 'Signal'
  const meant = jobs.filter((job) => ordersFor(job).includes('move'))
  const what =
    tasks !== undefined
      ? `tasks ${tasks}`
      : meant.length > 1
        ? plural(meant.length, 'job')
        : jobs.length > 1
          ? namesOf(meant)
          : 'the job'
  const submit = (event: SubmitEvent): void => {
    event.preventDefault()
    const { elements } = event.target as HTMLFormElement
    const { value } = elements.namedItem('what') as HTMLInputElement
    const sites = value
      .split(',')
      .map((site) => site.trim())
      .filter((site) => site !== '')
    give(isMove ? { sites } : { signal: value })
  }
  return (
    <form onSubmit={submit}>
      <h2>
        {word} {what}
      </h2>
      {isMove && meant.length > 1 && <p class="note">{namesOf(meant)}</p>}
      {isMove && (
        <p>
          {tasks === undefined
            ? movedText(meant)
            : 'Those of them that run are ended, and start again elsewhere. What they used is charged.'}
        </p>
      )}
      <label>
        <span class="note">
          {isMove ? 'only to (names with commas; empty: any other site)' : 'which'}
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
          {word} {what}
        </button>{' '}
        <button
          type="button"
          class="plain"
          onClick={(event: Event) => (event.target as Element).closest('dialog')?.close()}
        >
          Leave it
        </button>
      </p>
    </form>
  )
}
