// Advances the stored TES tasks: submits their jobs, follows them, cancels them and finishes them.
// Requests of clients never wait for this, because most clients time out after ten seconds.
//
// Invariants: a task has at most one operation in progress. The next operation follows from the
// stored status and the daemon's view of the job, so a restart needs no recovery.

import type { BatchRow } from '../../protocol/api/batch.ts'
import type { Context } from '../base/command.ts'
import { failure, hasCode, messageOf } from '../base/failure.ts'
import { printable } from '../base/output.ts'
import { cancelOwnJob } from '../jobs/job-home.ts'
import { finishTask, isTemporary } from './finish-task.ts'
import { submitTask } from './submit-task.ts'
import { timeText, type TesState } from './task-document.ts'
import type { TaskStore } from './task-store.ts'

type Operation = 'submit' | 'cancel' | 'finish'

interface Runner {
  readonly context: Context
  readonly store: TaskStore
  readonly signal: AbortSignal
  /** The tasks with an operation that is queued or in progress. */
  readonly busy: Set<string>
  /** Each kind has its own workers, so that a large upload does not delay results. */
  readonly queues: Record<
    Operation,
    { workers: Set<Promise<void>>; waiting: Map<string, () => Promise<void>> }
  >
}

const workersMax = 4
const pollMsMin = 250
const retryMs = 2_000
const jobsPerRequest = 200
/** How long a task waits for a daemon that is unreachable or accepts no more jobs. */
const submitWithinMs = 7 * 86_400_000

/** Resolves after `signal` has aborted and the operations in progress have ended. */
export async function runTasks(
  context: Context,
  store: TaskStore,
  signal: AbortSignal,
): Promise<void> {
  const queue = (): Runner['queues'][Operation] => ({ workers: new Set(), waiting: new Map() })
  const queues = { submit: queue(), cancel: queue(), finish: queue() }
  const runner: Runner = { context, store, signal, busy: new Set(), queues }
  let lastError: string | undefined
  while (!signal.aborted) {
    const error = await poll(runner).then(() => undefined, messageOf)
    if (error !== undefined && error !== lastError && !signal.aborted) {
      await context.terminal.err.write(`warning: cannot update the tasks: ${printable(error)}\n`)
    }
    lastError = error
    await pause(runner, error === undefined ? pollMsMin + 2 * store.unfinished.size : retryMs)
  }
  await Promise.all(Object.values(queues).flatMap(({ workers }) => [...workers]))
}

async function poll(runner: Runner): Promise<void> {
  const { context, store, busy, signal } = runner
  const idle = [...store.unfinished].filter((id) => !busy.has(id))
  const jobOf = (id: string) => store.all.get(id)!.job?.id
  const { unsent = [], sent = [] } = Object.groupBy(idle, (id) => (jobOf(id) ? 'sent' : 'unsent'))
  for (const id of unsent) advance(runner, id, undefined)
  for (let at = 0; at < sent.length; at += jobsPerRequest) {
    const ids = sent.slice(at, at + jobsPerRequest)
    const query = { jobs: ids.map((id) => jobOf(id)!), state: 'all' } as const
    const rows = await context.client().call('GET /v1/batch', { query, signal })
    const byJob = new Map(rows.map((row) => [row.job, row]))
    for (const id of ids) advance(runner, id, byJob.get(jobOf(id)!))
  }
}

function advance(runner: Runner, id: string, row: BatchRow | undefined): void {
  const { store } = runner
  const { job, state, isCancelRequested } = store.all.get(id)!
  if (!row) return enqueue(runner, 'submit', id, () => submit(runner, id))
  if (!job?.isAccepted) accept(store, id, row.job)
  if (row.endedEpochMs !== undefined)
    return enqueue(runner, 'finish', id, () => finish(runner, id, row))
  if (isCancelRequested) return enqueue(runner, 'cancel', id, () => cancel(runner, id, row))
  if (stateOf(row) === state) return
  store.extendLog(id, attemptOf(row))
  store.update(id, { state: stateOf(row) })
}

/** Clients take PAUSED, PREEMPTED and CANCELING for final states, or do not know them. */
function stateOf({ taskRows: [task], staging }: BatchRow): TesState {
  if (task && !['waiting', 'held', 'queued'].includes(task.state)) return 'RUNNING'
  return staging ? 'INITIALIZING' : 'QUEUED'
}

function attemptOf({ job, taskRows: [task] }: BatchRow) {
  return {
    metadata: { job, ...(task?.site && { site: task.site }) },
    start_time: timeText(task?.startedEpochMs),
  }
}

function accept(store: TaskStore, id: string, job: string): void {
  store.extendLog(id, { metadata: { job } })
  store.update(id, { job: { id: job, isAccepted: true } })
}

async function submit(runner: Runner, id: string): Promise<void> {
  const { context, store } = runner
  const requireWanted = (): void => {
    if (store.all.get(id)!.isCancelRequested) throw failure('cancelled', 'cancelled by the client')
  }
  requireWanted()
  const { job: earlier, createdEpochMs } = store.all.get(id)!
  if (earlier?.isAccepted) throw failure('not_found', `the site no longer has job ${earlier.id}`)
  if (context.terminal.nowEpochMs() > createdEpochMs + submitWithinMs) {
    throw failure('expired', 'the task could not be submitted within 7 days')
  }
  const job = await submitTask(context, store.request(id), {
    scratch: `${store.directoryOf(id)}/inputs`,
    signal: runner.signal,
    note: (text) => note(runner, id, text),
    beforePost(next) {
      requireWanted()
      store.update(id, { job: { id: next, isAccepted: false } })
    },
  })
  accept(store, id, job)
  await print(runner, id, `submitted as job ${job}`)
}

/** A task is not final while its job may run, so a failed request is repeated. */
async function cancel(runner: Runner, id: string, { job }: BatchRow): Promise<void> {
  await cancelOwnJob(runner.context, job).catch(async (error: unknown) => {
    await note(runner, id, `cannot cancel job ${job}: ${messageOf(error)}`)
    await pause(runner, retryMs)
  })
}

async function finish(runner: Runner, id: string, row: BatchRow): Promise<void> {
  const { context, store, signal } = runner
  if (row.state === 'cancelled' || store.all.get(id)!.isCancelRequested)
    return end(runner, id, 'CANCELED')
  const { state, log, task } = await finishTask(context, store.request(id), row, {
    signal,
    note: (text) => note(runner, id, text),
  })
  store.replaceTask(id, task)
  store.extendLog(id, { ...log, ...attemptOf(row) })
  for (const line of log.system_logs) await print(runner, id, line)
  await end(runner, id, state)
}

function end(runner: Runner, id: string, state: TesState): Promise<void> {
  const endedEpochMs = runner.context.terminal.nowEpochMs()
  runner.store.extendLog(id, { end_time: timeText(endedEpochMs) })
  runner.store.update(id, { state, endedEpochMs })
  return print(runner, id, state)
}

function enqueue(
  runner: Runner,
  operation: Operation,
  id: string,
  work: () => Promise<void>,
): void {
  const { busy, signal } = runner
  const { workers, waiting } = runner.queues[operation]
  busy.add(id)
  waiting.set(id, work)
  if (workers.size >= workersMax) return
  const drain = async (): Promise<void> => {
    for (const [next, run] of waiting) {
      if (signal.aborted) return
      waiting.delete(next)
      await run().catch((error: unknown) => handleFailure(runner, next, error))
      busy.delete(next)
    }
  }
  const worker: Promise<void> = drain().finally(() => workers.delete(worker))
  workers.add(worker)
}

async function handleFailure(runner: Runner, id: string, error: unknown): Promise<void> {
  if (runner.signal.aborted) return
  try {
    await note(runner, id, messageOf(error))
    if (!isTemporary(error)) {
      return await end(runner, id, hasCode(error, 'cancelled') ? 'CANCELED' : 'SYSTEM_ERROR')
    }
  } catch (cause) {
    await print(runner, id, `cannot store its state: ${messageOf(cause)}`)
  }
  await pause(runner, retryMs)
}

/** Few clients show `system_logs`, so the message is also printed. */
async function note(runner: Runner, id: string, text: string): Promise<void> {
  if (text === '' || runner.store.log(id).system_logs.includes(text)) return
  runner.store.extendLog(id, { system_logs: [text] })
  for (const line of text.split('\n')) await print(runner, id, line)
}

function print({ context, store }: Runner, id: string, text: string): Promise<void> {
  const name = store.all.get(id)?.name
  return context.terminal.err.write(
    `${printable(`task ${id}${name ? ` (${name})` : ''}: ${text}`)}\n`,
  )
}

function pause({ context, signal }: Runner, milliseconds: number): Promise<void> {
  return context.terminal.sleep(milliseconds, signal).catch(() => undefined)
}
