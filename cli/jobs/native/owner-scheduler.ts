// Runs the home scheduler's own commands under the user's account, and executes the control commands
// that the daemon has no right to execute [NATIVE-3].

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import type { NativeJobs, NativeWork } from '../../../protocol/api/native/native-jobs.ts'
import { clip } from '../../../protocol/base/clip.ts'
import {
  nativeDetailBytesMax,
  type NativeUpdate,
} from '../../../protocol/rules/jobs/native/native-job.ts'
import type { Context } from '../../base/command.ts'
import { failure, messageOf } from '../../base/failure.ts'
import { lock } from '../../base/lock-file.ts'
import { printable } from '../../base/output.ts'
import { findRealCommand } from '../../base/real-command.ts'
import { stateDirectory } from '../../base/state-directory.ts'
import { userName } from '../../base/user-key.ts'
import { taskRanges } from '../task-rows.ts'
import { schedulerEnvironment, withStoredScheduler } from './scheduler-location.ts'

export type OwnerScheduler = Awaited<ReturnType<typeof openOwnerScheduler>>

/** These would change which jobs the commands select, or the format of their output. */
const defaultsOfCommands = /^(SQUEUE|SACCT|SCANCEL|SCONTROL)_/
const commandMsMax = 60_000
const lockWaitMs = 10_000

export async function openOwnerScheduler(context: Context, kind: string, job?: string) {
  const terminal = { ...context.terminal, env: schedulerEnvironment(context, job) }
  const { nativeDialectOf, observeJobs, shellWith } =
    await import('../../../node/scheduler/native/observe.ts')
  const dialect = nativeDialectOf(kind)
  if (!dialect) throw failure('unsupported', `cannot control the jobs of the scheduler ${kind}`)
  const inherited = Object.entries(terminal.env).filter(([name]) => !defaultsOfCommands.test(name))
  const shell = shellWith({
    environment: { ...(Object.fromEntries(inherited) as object), ...dialect.environment },
    timeoutMs: commandMsMax,
    path(program) {
      const path = findRealCommand(terminal, program, kind)
      if (path !== undefined) return path
      throw failure('not_run', `the scheduler's command ${program} is not in PATH`)
    },
  })
  return { dialect, shell, observeJobs, signal: new AbortController().signal }
}

export function nativeJobs(context: Context, forwarded?: 1): Promise<NativeJobs> {
  const query = { user: userName(context.terminal), ...(forwarded && { forwarded }) }
  return context.client().call('GET /v1/native-jobs', { query })
}

export function updateNative(context: Context, job: string, body: NativeUpdate): Promise<void> {
  return context.client().call('PUT /v1/jobs/:id/native', { id: job, body })
}

export function asDetail(text: string): string {
  return clip(printable(text), nativeDetailBytesMax)
}

/** Executes the pending commands of all of the user's jobs. The lock prevents a repeated signal. */
export async function executeCommands(context: Context): Promise<void> {
  const directory = stateDirectory(context.terminal)
  mkdirSync(directory, { recursive: true, mode: 0o700 })
  const release = await lock(join(directory, 'lock-commands'), context.terminal, lockWaitMs)
  if (!release) return
  try {
    const { scheduler: kind, work } = await nativeJobs(context)
    for (const one of work.filter(({ commands }) => commands.length > 0)) {
      const scheduler = await openOwnerScheduler(withStoredScheduler(context), kind, one.job)
      await executeAll(context, scheduler, one)
    }
  } finally {
    release()
  }
}

async function executeAll(
  context: Context,
  { dialect, shell, signal: stop }: OwnerScheduler,
  { job, id, array, taskIndices, commands }: NativeWork,
): Promise<void> {
  for (const { n, verb, signal, tasks } of commands) {
    const command = { id, taskIndices, verb, signal, tasks: array ? taskRanges(tasks) : undefined }
    const error = await dialect.control(shell, command, stop).catch(messageOf)
    const executed = { n, ...(error !== undefined && { error: asDetail(error) }) }
    await updateNative(context, job, { executed })
  }
}
