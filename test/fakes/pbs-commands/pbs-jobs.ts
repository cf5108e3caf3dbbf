// Formats and resolves job identifiers for the fakes of OpenPBS and Torque.

import {
  awaitsParent,
  neverRan,
  type FakeJob,
  type FakeMachine,
  type FakeTask,
} from '../batch-commands/machine.ts'
import { getopt, valueOf, type Options } from '../batch-commands/options.ts'
import type { Answer, Call } from '../batch-commands/service.ts'
import { pbsFault, serverName } from './pbs-output.ts'

export function fileOf(path: string | undefined): string {
  return path === undefined ? '/dev/null' : path.slice(path.indexOf(':') + 1)
}

/** The default umask of OpenPBS is 077, whatever that of the submitter. */
export function momCommand(options: Options, { job }: FakeTask): string[] {
  const umask = /umask=([0-7]+)/.exec(valueOf(options, 'W') ?? '')?.[1] ?? '077'
  return [
    '/bin/sh',
    '-c',
    `umask ${umask}; exec "$@"`,
    'sh',
    valueOf(options, 'S') ?? '/bin/sh',
    job.script,
  ]
}

/** A job account cannot suspend or rerun even its own jobs. */
export function isOperator(isGranted: boolean, { user }: Call): boolean {
  return isGranted && !user.startsWith('gridjob')
}

export function jobName(job: FakeJob): string {
  return job.array ? `${job.id}[].${serverName}` : `${job.id}.${serverName}`
}

/** Resolves a job identifier, or returns undefined if it is unknown. */
export function lookUp(machine: FakeMachine, id: string): readonly FakeTask[] | undefined {
  machine.tasks()
  const match = /^(\d+)(?:\[(?:(\d+)(?:-(\d+))?)?\])?(?:\..*)?$/.exec(id)
  const job = machine.jobs.get(Number(match?.[1]))
  if (!match || !job || job.array !== id.includes('[')) return undefined
  if (match[2] === undefined) return job.tasks
  const last = Number(match[3] ?? match[2])
  const found = job.tasks.filter(({ index }) => index >= Number(match[2]) && index <= last)
  return found.length === 0 ? undefined : found
}

/** Supports only `-W depend=afterok:ID`. A deleted job in the history satisfies it. */
export function parentOf(machine: FakeMachine, options: Options): FakeJob | undefined {
  const job = machine.jobs.get(
    Number(/^depend=afterok:(\d+)/.exec(valueOf(options, 'W') ?? '')?.[1]),
  )
  return job && isOver(job) && job.tasks.every(neverRan) ? undefined : job
}

/** Returns the attribute `depend`, which both jobs of a dependency have. */
export function dependOf(machine: FakeMachine, job: FakeJob): string | undefined {
  const children = [...machine.jobs.values()].filter((one) => one.parent === job && !isOver(one))
  const parts = [
    ...(awaitsParent(job) ? [`afterok:${jobName(job.parent!)}@${serverName}`] : []),
    ...children.map((one) => `beforeok:${jobName(one)}@${serverName}`),
  ]
  return parts.join() || undefined
}

/** A dependency is a system hold. */
export function holdsOf(task: FakeTask): string {
  const isWaiting = task.state === 'queued' && awaitsParent(task.job)
  return `${task.held ? 'u' : ''}${isWaiting ? 's' : ''}` || 'n'
}

export function isOver(job: FakeJob): boolean {
  return job.tasks.every((task) => task.state === 'ended')
}

/** Applies an action to each identifier. The last error determines the exit code. */
export function each(
  machine: FakeMachine,
  call: Call,
  letters: string,
  act: (tasks: readonly FakeTask[], id: string, options: Options) => number | undefined,
): Answer {
  const { program } = call
  const options = getopt(program, letters, call.words)
  if (options.fault !== undefined || options.operands.length === 0) {
    return { stderr: `${options.fault ?? ''}usage: ${program} …\n`, code: 2 }
  }
  let stderr = ''
  let code = 0
  for (const id of options.operands) {
    const tasks = lookUp(machine, id)
    const job = tasks?.[0]?.job
    const number = !tasks || !job ? 15001 : isOver(job) ? 15139 : act(tasks, id, options)
    if (number === undefined) continue
    const fault = pbsFault(program, number, ` ${id}`)
    stderr += fault.stderr
    code = fault.code
  }
  return { stderr, code }
}

/** Supports `-a`, and the job's own dependency. */
export function qalter(machine: FakeMachine, call: Call): Answer {
  return each(machine, call, 'a:W:', (tasks, id, options) => {
    if (/\[\d/.test(id)) return 15004
    const [time, parent] = [valueOf(options, 'a'), parentOf(machine, options)]
    if (time)
      for (const task of tasks)
        task.isDeferred = Number(time.slice(0, 4)) > new Date().getFullYear()
    else tasks[0]!.job.parent = parent
    machine.schedule()
    return undefined
  })
}
