// Actions on a job, some of its tasks, or several jobs, like the commands of the same names.
// Irreversible actions require confirmation and state how many tasks they affect.

import { useState } from 'preact/hooks'
import type { JobDetail, JobSummary } from '../../../../protocol/api/jobs.ts'
import { ActionMenu, Button, Dialog, type MenuItem } from '../shared/controls.tsx'
import { briefId, capitalized, plain, plural } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Refused } from '../shared/session.ts'
import { Banner } from '../shared/status.tsx'
import { AlterForm } from './actions/alter-form.tsx'
import { namesOf, RequestForm, type RequestProps } from './actions/request-form.tsx'
import { actionsFor, type JobAction } from './available-actions.ts'
import { sendJobRequest, type RequestOptions } from './job-requests.ts'

const needsConfirmation: readonly JobAction[] = ['cancel', 'requeue', 'alter', 'move', 'signal']

export interface Outcome {
  readonly done?: string
  readonly error?: { readonly message: string }
}

/** @param tasks task ranges */
export function TaskActions({ job, tasks }: { job: JobDetail; tasks: string }): Rendered {
  return <Actions jobs={[job]} tasks={tasks} verbs={actionsFor(job, job)} />
}

/**
 * Shows the actions for the jobs selected in a list. Each action is sent only to jobs that it
 * applies to.
 */
export function SelectedJobActions({ jobs }: { jobs: readonly JobSummary[] }): Rendered {
  const applicable = (['release', 'hold', 'requeue', 'move', 'cancel'] as const).filter((verb) =>
    jobs.some((job) => actionsFor(job).includes(verb)),
  )
  if (applicable.length === 0) return <span class="note">All of them have finished.</span>
  return <Actions jobs={jobs} verbs={applicable} />
}

function Actions({
  jobs,
  tasks,
  verbs,
}: {
  jobs: readonly JobSummary[]
  tasks?: string
  verbs: readonly JobAction[]
}): Rendered {
  const { itemOf, feedback } = useJobActions(jobs, { tasks })
  return (
    <>
      <div class="row" role="group" aria-label={tasks ? `actions for tasks ${tasks}` : 'actions'}>
        <ActionMenu
          label={tasks ? 'Task actions' : 'Actions'}
          items={verbs.filter((verb) => verb !== 'cancel').map(itemOf)}
        />
        {verbs.includes('cancel') && (
          <Button kind="danger" onClick={itemOf('cancel').onSelect}>
            {tasks ? 'Cancel tasks…' : 'Cancel…'}
          </Button>
        )}
      </div>
      {feedback}
    </>
  )
}

/**
 * Returns the controls for actions on `jobs`. `feedback` has their dialogs and their outcome.
 *
 * @param alterable the job that `alter` edits
 */
export function useJobActions(
  jobs: readonly JobSummary[],
  { tasks, alterable }: { readonly tasks?: string | undefined; readonly alterable?: JobDetail },
): {
  readonly itemOf: (verb: JobAction) => MenuItem
  readonly report: (outcome: Outcome) => void
  readonly feedback: Rendered
} {
  const [{ done, error }, report] = useState<Outcome>({})
  const [pending, setPending] = useState<JobAction>()
  const [isBusy, setBusy] = useState(false)
  const send = async (verb: JobAction, more: RequestOptions = {}): Promise<void> => {
    setPending(undefined)
    setBusy(true)
    report(await sendToAll(jobs, verb, { ...(tasks && { tasks }), ...more }))
    setBusy(false)
  }
  const itemOf = (verb: JobAction): MenuItem => {
    const asks = needsConfirmation.includes(verb)
    return {
      label: `${capitalized(verb)}${asks ? '…' : ''}`,
      onSelect: () => (asks ? setPending(verb) : isBusy ? undefined : void send(verb)),
    }
  }
  const dialogOf = (verb: JobAction): Rendered => {
    const props = {
      send: (more?: RequestOptions) => void send(verb, more),
      close: () => setPending(undefined),
    }
    if (verb === 'alter' && alterable) return <AlterForm job={alterable} {...props} />
    return verb === 'move' || verb === 'signal' ? (
      <RequestForm verb={verb} jobs={jobs} tasks={tasks} {...props} />
    ) : (
      <Confirmation verb={verb} jobs={jobs} tasks={tasks} {...props} />
    )
  }
  const feedback = (
    <div class="outcome">
      <div role="status">{done && <Banner tone="good">{capitalized(done)}</Banner>}</div>
      {error && (
        <Banner tone="bad" role="alert">
          <span class="lines">{capitalized(plain(error.message))}</span>
        </Banner>
      )}
      {pending && dialogOf(pending)}
    </div>
  )
  return { itemOf, report, feedback }
}

/** Sends the action to each job in turn and collects the errors. */
async function sendToAll(
  jobs: readonly JobSummary[],
  verb: JobAction,
  selection: RequestOptions,
): Promise<Outcome> {
  const refused: string[] = []
  let [done, detail] = [0, '']
  for (const job of jobs) {
    if (jobs.length > 1 && !actionsFor(job).includes(verb)) continue
    try {
      ;({ detail } = await sendJobRequest(job, verb, selection))
      done++
    } catch (cause) {
      const why = cause instanceof Refused ? cause.message : 'the site is not responding'
      refused.push(jobs.length > 1 ? `${briefId(job)}: ${why}` : why)
    }
  }
  return {
    ...(done > 0 && {
      done: jobs.length === 1 ? plain(detail) : `${verb}: ${plural(done, 'job')}`,
    }),
    ...(refused.length > 0 && { error: { message: refused.join('\n') } }),
  }
}

function Confirmation({ verb, jobs, tasks, send, close }: RequestProps<JobAction>): Rendered {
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
  const running = `${plural(runs, 'running task')} will be terminated`
  const waiting = `${plural(waits, 'task')} will not start`
  const sentence =
    tasks !== undefined
      ? `Running tasks among them will be terminated${verb === 'cancel' ? '.' : ' and restarted.'}`
      : verb === 'requeue'
        ? `${running} and restarted. Usage so far is charged.`
        : `${[...(runs > 0 ? [running] : []), ...(waits > 0 ? [waiting] : [])].join(', ')}. ` +
          'Existing results are kept.'
  return (
    <Dialog
      title={`${capitalized(verb)} ${what}?`}
      onClose={close}
      onSubmit={() => send()}
      submitLabel={`${capitalized(verb)} ${what}`}
      isDanger
    >
      {jobs.length > 1 && <p class="note">{namesOf(targets)}</p>}
      <p>{sentence}</p>
    </Dialog>
  )
}
