// Buttons that act on a job, some of its tasks, or several jobs, like the commands of the same
// names. Irreversible actions require confirmation and state how many tasks they affect.

import { useRef, useState } from 'preact/hooks'
import type { JobDetail, JobSummary } from '../../../http/api/jobs.ts'
import { Refusal } from '../shared/components.tsx'
import { plain, plural } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { Refused } from '../shared/session.ts'
import { AlterForm } from './alter-form.tsx'
import { actionsFor, type JobAction } from './available-actions.ts'
import { sendJobRequest, type RequestOptions } from './job-requests.ts'
import { namesOf, RequestForm } from './request-form.tsx'

const labels: Readonly<Record<JobAction, string>> = {
  hold: 'Hold',
  release: 'Release',
  suspend: 'Suspend',
  resume: 'Resume',
  requeue: 'Requeue',
  cancel: 'Cancel',
  alter: 'Alter',
  move: 'Move',
  signal: 'Signal',
}
const needsConfirmation: readonly JobAction[] = ['cancel', 'requeue', 'alter', 'move', 'signal']

interface Outcome {
  readonly done?: string
  readonly error?: Refused
}

/** @param tasks task ranges; '' for the entire job */
export function JobActions({ job, tasks = '' }: { job: JobDetail; tasks?: string }): Shown {
  const applicable = actionsFor(job, job)
  const selection = tasks === '' ? {} : { tasks }
  if (applicable.length === 0) return <span />
  return (
    <Actions
      jobs={[job]}
      options={selection}
      verbs={applicable}
      alterable={tasks === '' ? job : undefined}
    />
  )
}

/**
 * Shows the actions for the jobs selected in a list. Each action is sent only to jobs that it
 * applies to.
 */
export function SelectedJobActions({ jobs }: { jobs: readonly JobSummary[] }): Shown {
  const applicable = (['release', 'hold', 'requeue', 'move', 'cancel'] as const).filter((verb) =>
    jobs.some((job) => actionsFor(job).includes(verb)),
  )
  if (applicable.length === 0)
    return <span class="note">no actions available: all have finished</span>
  return <Actions jobs={jobs} options={{}} verbs={applicable} />
}

function Actions({
  jobs,
  options,
  verbs,
  alterable,
}: {
  jobs: readonly JobSummary[]
  options: RequestOptions
  verbs: readonly JobAction[]
  /** The job that the Alter button edits. Without it there is no such button. */
  alterable?: JobDetail | undefined
}): Shown {
  const [outcome, setOutcome] = useState<Outcome>({})
  const [pending, setPending] = useState<JobAction>()
  const [isBusy, setBusy] = useState(false)
  const dialog = useRef<HTMLDialogElement>(null)
  const send = async (verb: JobAction, more: RequestOptions = {}): Promise<void> => {
    setBusy(true)
    setOutcome(await sendToAll(jobs, verb, { ...options, ...more }))
    setBusy(false)
  }
  const press = (verb: JobAction): void => {
    if (!needsConfirmation.includes(verb)) return void send(verb)
    setPending(verb)
    dialog.current?.showModal()
  }
  const confirm = (verb: JobAction, more?: RequestOptions): void => {
    dialog.current?.close()
    void send(verb, more)
  }
  const shown = alterable ? [...verbs.slice(0, -1), 'alter' as const, ...verbs.slice(-1)] : verbs
  return (
    <>
      <div
        class="orders"
        role="group"
        aria-label={options.tasks === undefined ? 'actions' : `actions for tasks ${options.tasks}`}
      >
        {shown.map((verb) => (
          <button
            type="button"
            class="plain"
            key={verb}
            disabled={isBusy}
            onClick={() => press(verb)}
          >
            {labels[verb]}
            {needsConfirmation.includes(verb) ? '…' : ''}
          </button>
        ))}
        <span class="said" role="status">
          {outcome.done ?? ''}
        </span>
      </div>
      {outcome.error && <Refusal error={outcome.error} />}
      <dialog
        ref={dialog}
        aria-label={pending ? labels[pending] : 'action'}
        onClose={() => setPending(undefined)}
      >
        {pending === 'alter' && alterable ? (
          <AlterForm
            job={alterable}
            send={(change: RequestOptions['change']) => confirm('alter', { change: change! })}
          />
        ) : pending === 'move' || pending === 'signal' ? (
          <RequestForm
            verb={pending}
            jobs={jobs}
            tasks={options.tasks}
            send={(more: RequestOptions) => confirm(pending, more)}
          />
        ) : (
          pending && (
            <Confirmation
              verb={pending}
              jobs={jobs}
              tasks={options.tasks}
              send={() => confirm(pending)}
            />
          )
        )}
      </dialog>
    </>
  )
}

/** Sends the action to each job in turn and collects the errors. */
async function sendToAll(
  jobs: readonly JobSummary[],
  verb: JobAction,
  selection: RequestOptions,
): Promise<Outcome> {
  const refused: string[] = []
  let [done, detail, code] = [0, '', '']
  for (const job of jobs) {
    if (jobs.length > 1 && !actionsFor(job).includes(verb)) continue
    try {
      ;({ detail } = await sendJobRequest(job, verb, selection))
      done++
    } catch (cause) {
      code = cause instanceof Refused ? cause.code : 'away'
      const why = cause instanceof Refused ? cause.message : 'the site is not responding'
      refused.push(jobs.length > 1 ? `${job.job.slice(0, 4)}: ${why}` : why)
    }
  }
  return {
    ...(done > 0 && {
      done: jobs.length === 1 ? plain(detail) : `${verb}: ${plural(done, 'job')}`,
    }),
    ...(refused.length > 0 && { error: new Refused(code, refused.join('\n')) }),
  }
}

function Confirmation({
  verb,
  jobs,
  tasks,
  send,
}: {
  verb: JobAction
  jobs: readonly JobSummary[]
  tasks: string | undefined
  send: () => void
}): Shown {
  const targets = jobs.filter((job) => jobs.length === 1 || actionsFor(job).includes(verb))
  const sum = (of: (counts: JobSummary['tasks']) => number): number =>
    targets.reduce((total, job) => total + of(job.tasks), 0)
  const runs = sum(({ running }) => running)
  const waits = sum(({ waiting, queued }) => waiting + queued)
  const what =
    tasks !== undefined
      ? `tasks ${tasks}`
      : targets.length > 1
        ? plural(targets.length, 'job')
        : plural(runs + waits, 'task')
  const running =
    runs === 1
      ? '1 running task will be terminated'
      : `${plural(runs, 'running task')} will be terminated`
  const waiting = `${plural(waits, 'task')} will not start`
  const sentence =
    tasks !== undefined
      ? `Running tasks among them will be terminated${verb === 'cancel' ? '.' : ' and restarted.'}`
      : verb === 'requeue'
        ? `${running} and restarted. Usage so far is charged.`
        : `${[...(runs > 0 ? [running] : []), ...(waits > 0 ? [waiting] : [])].join(', ')}. ` +
          'Existing results are kept.'
  return (
    <form method="dialog">
      <h2>
        {labels[verb]} {what}?
      </h2>
      {jobs.length > 1 && <p class="note">{namesOf(targets)}</p>}
      <p>{sentence}</p>
      <p class="choices">
        <button type="button" class="plain strong" onClick={send}>
          {labels[verb]} {what}
        </button>{' '}
        <button class="plain">Close</button>
      </p>
    </form>
  )
}
