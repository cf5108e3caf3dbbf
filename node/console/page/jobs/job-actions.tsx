// Buttons that change a job, some of its tasks, or several jobs: what the commands of the same
// names do. What cannot be taken back asks first, and says in numbers what will happen.

import { useRef, useState } from 'preact/hooks'
import type { JobDetail, JobSummary } from '../../../http/api/jobs.ts'
import { Refusal } from '../shared/components.tsx'
import { plain, plural } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { Refused } from '../shared/session.ts'
import { AlterForm } from './alter-form.tsx'
import { ordersFor, type Verb } from './available-actions.ts'
import { order, type Constraint } from './job-requests.ts'
import { AskForm, namesOf } from './request-form.tsx'

const words: Readonly<Record<Verb, string>> = {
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
const asksFirst: readonly Verb[] = ['cancel', 'requeue', 'alter', 'move', 'signal']

interface Said {
  readonly done?: string
  readonly error?: Refused
}

/** @param tasks ranges; '' is the whole job */
export function JobOrders({ job, tasks = '' }: { job: JobDetail; tasks?: string }): Shown {
  const fitting = ordersFor(job, job)
  const constraint = tasks === '' ? {} : { tasks }
  if (fitting.length === 0) return <span />
  return (
    <Orders
      jobs={[job]}
      wish={constraint}
      verbs={fitting}
      alterable={tasks === '' ? job : undefined}
    />
  )
}

/** `jobs` are chosen in a list; each gets the orders that fit it. */
export function ChosenOrders({ jobs }: { jobs: readonly JobSummary[] }): Shown {
  const fitting = (['release', 'hold', 'requeue', 'move', 'cancel'] as const).filter((verb) =>
    jobs.some((job) => ordersFor(job).includes(verb)),
  )
  if (fitting.length === 0) return <span class="note">all over, nothing to order</span>
  return <Orders jobs={jobs} wish={{}} verbs={fitting} />
}

function Orders({
  jobs,
  wish,
  verbs,
  alterable,
}: {
  jobs: readonly JobSummary[]
  wish: Constraint
  verbs: readonly Verb[]
  /** The job that the Alter button edits. Without it there is no such button. */
  alterable?: JobDetail | undefined
}): Shown {
  const [said, setSaid] = useState<Said>({})
  const [asked, setAsked] = useState<Verb>()
  const [isBusy, setBusy] = useState(false)
  const dialog = useRef<HTMLDialogElement>(null)
  const give = async (verb: Verb, more: Constraint = {}): Promise<void> => {
    setBusy(true)
    setSaid(await giveAll(jobs, verb, { ...wish, ...more }))
    setBusy(false)
  }
  const press = (verb: Verb): void => {
    if (!asksFirst.includes(verb)) return void give(verb)
    setAsked(verb)
    dialog.current?.showModal()
  }
  const answer = (verb: Verb, more?: Constraint): void => {
    dialog.current?.close()
    void give(verb, more)
  }
  const shown = alterable ? [...verbs.slice(0, -1), 'alter' as const, ...verbs.slice(-1)] : verbs
  return (
    <>
      <div
        class="orders"
        role="group"
        aria-label={wish.tasks === undefined ? 'orders' : `orders for the tasks ${wish.tasks}`}
      >
        {shown.map((verb) => (
          <button
            type="button"
            class="plain"
            key={verb}
            disabled={isBusy}
            onClick={() => press(verb)}
          >
            {words[verb]}
            {asksFirst.includes(verb) ? '…' : ''}
          </button>
        ))}
        <span class="said" role="status">
          {said.done ?? ''}
        </span>
      </div>
      {said.error && <Refusal error={said.error} />}
      <dialog
        ref={dialog}
        aria-label={asked ? words[asked] : 'order'}
        onClose={() => setAsked(undefined)}
      >
        {asked === 'alter' && alterable ? (
          <AlterForm
            job={alterable}
            give={(change: Constraint['change']) => answer('alter', { change: change! })}
          />
        ) : asked === 'move' || asked === 'signal' ? (
          <AskForm
            verb={asked}
            jobs={jobs}
            tasks={wish.tasks}
            give={(more: Constraint) => answer(asked, more)}
          />
        ) : (
          asked && <Sure verb={asked} jobs={jobs} tasks={wish.tasks} give={() => answer(asked)} />
        )}
      </dialog>
    </>
  )
}

/** One after another; those that refuse are named. */
async function giveAll(
  jobs: readonly JobSummary[],
  verb: Verb,
  constraint: Constraint,
): Promise<Said> {
  const refused: string[] = []
  let [done, detail, code] = [0, '', '']
  for (const job of jobs) {
    if (jobs.length > 1 && !ordersFor(job).includes(verb)) continue
    try {
      ;({ detail } = await order(job, verb, constraint))
      done++
    } catch (cause) {
      code = cause instanceof Refused ? cause.code : 'away'
      const why = cause instanceof Refused ? cause.message : 'the site does not answer'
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

function Sure({
  verb,
  jobs,
  tasks,
  give,
}: {
  verb: Verb
  jobs: readonly JobSummary[]
  tasks: string | undefined
  give: () => void
}): Shown {
  const meant = jobs.filter((job) => jobs.length === 1 || ordersFor(job).includes(verb))
  const sum = (of: (counts: JobSummary['tasks']) => number): number =>
    meant.reduce((total, job) => total + of(job.tasks), 0)
  const runs = sum(({ running }) => running)
  const waits = sum(({ waiting, queued }) => waiting + queued)
  const what =
    tasks !== undefined
      ? `tasks ${tasks}`
      : meant.length > 1
        ? plural(meant.length, 'job')
        : plural(runs + waits, 'task')
  const running =
    runs === 1 ? '1 task runs and is ended' : `${plural(runs, 'task')} run and are ended`
  const waiting = `${plural(waits, 'task')} will not start`
  const sentence =
    tasks !== undefined
      ? `Those of them that run are ended${verb === 'cancel' ? '.' : ', and start again.'}`
      : verb === 'requeue'
        ? `${running}, and start again. What they used is charged.`
        : `${[...(runs > 0 ? [running] : []), ...(waits > 0 ? [waiting] : [])].join(', ')}. ` +
          'Results that are here stay.'
  return (
    <form method="dialog">
      <h2>
        {words[verb]} {what}?
      </h2>
      {jobs.length > 1 && <p class="note">{namesOf(meant)}</p>}
      <p>{sentence}</p>
      <p class="choices">
        <button type="button" class="plain strong" onClick={give}>
          {words[verb]} {what}
        </button>{' '}
        <button class="plain">Leave it</button>
      </p>
    </form>
  )
}
