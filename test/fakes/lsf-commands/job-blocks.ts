// Formats the block of a job for the fake `bjobs -UF` and `bhist -l`. Only IBM's product prints a
// termination reason.

import { awaitsParent, isActive, neverRan, type FakeTask } from '../batch-commands/machine.ts'

export interface BlockStyle {
  readonly isIbm: boolean
  readonly isHistory: boolean
  /** The task has exited for `brequeue`, and is not pending yet. */
  readonly isRequeuing: boolean
}

export function jobBlock(given: FakeTask, { isIbm, isHistory, isRequeuing }: BlockStyle): string {
  const exited = { state: 'ended', exitCode: 143, endedMs: given.changedMs } as const
  const task = isRequeuing ? { ...given, ...exited } : given
  const { job, startedMs, endedMs } = task
  const index = job.array ? `[${task.index}]` : ''
  const state = stateOf(task)
  const hasRun = !neverRan(task) && task.state !== 'queued'
  const dependency = job.parent ? `, Dependency Condition <done(${job.parent.id})>` : ''
  const slots = job.coresPerNode > 1 ? `, ${job.coresPerNode} Task(s)` : ''
  const verb = isHistory ? 'Dispatched' : 'Started'
  const signal = isRequeuing ? 'REQUEUE_PEND' : task.ending === 'deleted' && 'KILL'
  const reason = isRequeuing
    ? 'TERM_REQUEUE_OWNER: job killed and requeued by owner'
    : reasonOf(task)
  const how = task.signal === 0 ? `with exit code ${task.exitCode}` : `by signal ${task.signal}`
  const cpu = 'The CPU time used is 0.2 seconds.'
  const pending = awaitsParent(job)
    ? 'Job dependency condition not satisfied'
    : 'Job slot limit reached: 1 host'
  const { limit, requirement = '' } = job.attributes
  return [
    `\nJob <${job.id}${index}>, Job Name <${job.name}${index}>, User <${job.owner}>, Project <default>, ` +
      `${isHistory ? '' : `Status <${state}>, Queue <${job.queue}>, `}Command </bin/sh>`,
    event(job.submittedMs, `Submitted from host <n1>, CWD </>${slots}${dependency};`),
    hasRun &&
      event(
        startedMs,
        `${index ? `${index} ${verb.toLowerCase()}` : verb} 1 Task(s) on Host(s) <n1>;`,
      ),
    hasRun && isActive(task) && event(startedMs, `Resource usage collected. ${cpu}`),
    isHistory &&
      signal &&
      event(
        task.changedMs,
        `Signal <${signal}> requested by user or administrator <${job.owner}>;`,
      ),
    state === 'DONE' && event(endedMs, `Done successfully. ${cpu}`),
    state === 'EXIT' && event(endedMs, hasRun ? `Exited ${how}. ${cpu}` : 'Exited'),
    state === 'EXIT' && isIbm && event(endedMs, `Completed <exit>${reason && `; ${reason}`}.`),
    task.state === 'queued' && ` PENDING REASONS:\n ${pending};`,
    job.walltimeSeconds && `\n RUNLIMIT\n ${(job.walltimeSeconds / 60).toFixed(1)} min`,
    limit && `\n MEMLIMIT\n ${limit}`,
    hasRun && '\n MEMORY USAGE:\n MAX MEM: 3 Mbytes;  AVG MEM: 2 Mbytes',
    '\n RESOURCE REQUIREMENT DETAILS:',
    ` Combined: select[type == local] order[r15s:pg] ${requirement}\n`,
  ]
    .filter(Boolean)
    .join('\n')
}

/** Starts with `Fri Nov 20 18:01:33` in UTC, as the driver requests. */
function event(epochMs: number, text: string): string {
  const [weekday, day, month, , time] = new Date(epochMs).toUTCString().split(/,? /)
  return `${weekday} ${month} ${String(Number(day)).padStart(2)} ${time}: ${text}`
}

function stateOf(task: FakeTask): string {
  switch (task.state) {
    case 'queued':
      return task.held ? 'PSUSP' : 'PEND'
    case 'running':
      return 'RUN'
    case 'suspended':
      return 'USUSP'
    default:
      return task.ending === undefined && task.exitCode === 0 && task.signal === 0 ? 'DONE' : 'EXIT'
  }
}

function reasonOf(task: FakeTask): string {
  switch (task.ending) {
    case 'walltime':
      return 'TERM_RUNLIMIT: job killed after reaching LSF run time limit'
    case 'memory':
      return 'TERM_MEMLIMIT: job killed after reaching LSF memory usage limit'
    case 'deleted':
      return task.remark || 'TERM_OWNER: job killed by owner'
    case 'lost':
      return 'TERM_ZOMBI: job exited while LSF is not available'
    default:
      return ''
  }
}
