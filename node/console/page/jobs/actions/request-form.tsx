// The form for the arguments of `gridnode job move` and `gridnode job signal`.

import type { JobSummary } from '../../../../../protocol/api/jobs.ts'
import { Dialog, Field } from '../../shared/controls.tsx'
import { jobName, plural } from '../../shared/format.ts'
import type { Rendered } from '../../shared/html.ts'
import { actionsFor, signals } from '../available-actions.ts'
import type { RequestOptions } from '../job-requests.ts'
import { movedText } from './move-text.ts'

const namesMax = 10

export function namesOf(jobs: readonly JobSummary[]): string {
  const names = jobs.slice(0, namesMax).map(jobName)
  return `${names.join(', ')}${jobs.length > namesMax ? ' …' : ''}`
}

export interface RequestProps<Verb> {
  readonly verb: Verb
  readonly jobs: readonly JobSummary[]
  readonly tasks: string | undefined
  readonly send: (options?: RequestOptions) => void
  readonly close: () => void
}

export function RequestForm({
  verb,
  jobs,
  tasks,
  send,
  close,
}: RequestProps<'move' | 'signal'>): Rendered {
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
  const submit = ({ elements }: HTMLFormElement): void => {
    const { value } = elements.namedItem('what') as HTMLInputElement
    const sites = value
      .split(',')
      .map((site) => site.trim())
      .filter((site) => site !== '')
    send(isMove ? { sites } : { signal: value })
  }
  return (
    <Dialog
      title={`${label} ${what}`}
      onClose={close}
      onSubmit={submit}
      submitLabel={`${label} ${what}`}
    >
      {isMove && targets.length > 1 && <p class="note">{namesOf(targets)}</p>}
      {isMove && (
        <p>
          {tasks === undefined
            ? movedText(targets)
            : 'Running tasks among them will be terminated and restarted elsewhere. Usage so ' +
              'far is charged.'}
        </p>
      )}
      {isMove ? (
        <Field label="Target sites" hint="Comma-separated. Leave it empty for any other site.">
          <input name="what" />
        </Field>
      ) : (
        <Field label="Signal">
          <select name="what">
            {signals.map((name) => (
              <option key={name}>{name}</option>
            ))}
          </select>
        </Field>
      )}
    </Dialog>
  )
}
