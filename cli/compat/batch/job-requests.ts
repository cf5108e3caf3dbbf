// Sends job control requests for the batch commands, signed by the job's owner.

import { formatRanges } from '../../../protocol/base/ranges.ts'
import {
  signalNames,
  type JobChange,
  type JobAction,
} from '../../../protocol/rules/jobs/request.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { Context } from '../../base/command.ts'
import { CommandFailure, failure } from '../../base/failure.ts'
import { signalNumber } from '../../base/signals.ts'
import { resolveIds, type NamedJob } from '../../batch/job-ids.ts'
import { requestValue, type RequestParams } from '../../jobs/job-home.ts'
import { copyCancelledBack } from '../../results/cancelled-jobs.ts'
import { rescanHeld } from '../../results/rescan.ts'
import { constraintsOf } from '../../submit/constraints.ts'
import { beginEpochMs } from '../../submit/start-conditions.ts'
import { badUsage } from './getopt.ts'

export async function sendJobRequest(
  context: Context,
  named: NamedJob,
  verb: JobAction,
  constraint: RequestParams = {},
): Promise<void> {
  const { job, tasks } = named
  if (verb === 'release') await rescanHeld(context, job)
  const params = { ...constraint, ...(tasks && { tasks: formatRanges(tasks) }) }
  await requestValue(context, { site: '', job, verb, params })
}

export interface ControlRequest {
  readonly verb: JobAction
  readonly params?: RequestParams
  /** Formats the message for an unknown job id. `unknownCode` is the exit code in that case. */
  unknown(text: string): string
  readonly unknownCode: number
  /** Formats the line to print for each changed job. If omitted, nothing is printed. */
  done?(text: string): string
  /** Formats a line for standard error that precedes each request. */
  announce?(text: string): string
  readonly quiet?: boolean
  /** The command name, used as a prefix for the daemon's error messages. */
  readonly command: string
}

/** Sends a request for each id, and continues if one is rejected. Returns the exit code. */
export async function sendToEachJob(
  context: Context,
  ids: readonly string[],
  request: ControlRequest,
): Promise<number> {
  const { out, err } = context.terminal
  const cancelled: NamedJob[] = []
  let worst = 0
  const resolved = await resolveIds(context, ids)
  for (const text of ids) {
    const named = resolved.get(text)
    if (request.announce) await err.write(`${request.announce(text)}\n`)
    try {
      if (!named) throw failure('not_found', '')
      await sendJobRequest(context, named, request.verb, request.params)
      if (request.verb === 'cancel') cancelled.push(named)
      if (request.done) await out.write(`${request.done(text)}\n`)
    } catch (error) {
      if (!(error instanceof CommandFailure) || error.code === 'unreachable') throw error
      const isUnknown = error.code === 'not_found'
      const message = isUnknown
        ? request.unknown(text)
        : `${request.command}: ${text}: ${error.message}`
      if (!request.quiet) await err.write(`${message}\n`)
      worst = Math.max(worst, isUnknown ? request.unknownCode : 1)
    }
  }
  if (cancelled.length > 0) await copyCancelledBack(context, cancelled)
  return worst
}

export function signalOf(command: string, name: string): NonNullable<RequestParams['signal']> {
  const found = signalNames.find((one) => one === name || String(signalNumber(one)) === name)
  if (found) return found
  throw badUsage(
    command,
    `unsupported signal ${name}; supported signals: ${signalNames.join(', ')}`,
  )
}

/** Converts options to a change of a submitted job. Rejects options that cannot be changed. */
export function changeOf(command: string, options: JobOptions, nowEpochMs: number): JobChange {
  const {
    name,
    priority,
    walltimeSeconds,
    begin,
    queue,
    hold: _hold,
    deadline,
    startBy,
    late,
    ...rest
  } = options
  const others = Object.keys(rest)
  if (others.length > 0) {
    throw badUsage(
      command,
      `cannot change ${others.join(', ')}: only name, priority, walltime, begin, deadline, ` +
        'queue and hold can be changed after submission',
    )
  }
  const beginMs = beginEpochMs(begin, nowEpochMs)
  return {
    ...(name !== undefined && { name }),
    ...(priority !== undefined && { priority }),
    ...(walltimeSeconds !== undefined && { walltime_seconds: walltimeSeconds }),
    ...(beginMs !== undefined && { begin_ms: beginMs }),
    ...(queue !== undefined && { queue }),
    ...constraintsOf(
      {
        ...(deadline && { deadline }),
        ...(startBy && { startBy }),
        ...(late && { late }),
      },
      nowEpochMs,
    ),
  }
}

/** Applies the options of qalter: first the changes, then the hold. Returns the exit code. */
export async function alterJobs(
  context: Context,
  ids: readonly string[],
  options: JobOptions,
  requestFor: (verb: 'alter' | 'hold' | 'release') => ControlRequest,
): Promise<number> {
  const change = changeOf('qalter', options, context.terminal.nowEpochMs())
  let worst = 0
  if (Object.keys(change).length > 0) {
    worst = await sendToEachJob(context, ids, { ...requestFor('alter'), params: { change } })
  }
  if (options.hold === undefined) return worst
  const request = requestFor(options.hold ? 'hold' : 'release')
  return Math.max(worst, await sendToEachJob(context, ids, request))
}
