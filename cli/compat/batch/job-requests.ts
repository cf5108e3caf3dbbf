// Sends requests about submitted jobs for the batch commands, signed by the job's owner.

import { constants } from 'node:os'
import { formatRanges } from '../../../protocol/base/ranges.ts'
import {
  signalNames,
  type JobChange,
  type JobRequest,
} from '../../../protocol/rules/jobs/request.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { Context } from '../../base/command.ts'
import { CommandFailure } from '../../base/failure.ts'
import { freshNonce } from '../../base/user-key.ts'
import { askVerb, type Constraint } from '../../jobs/job-home.ts'
import { constraintsOf } from '../../submit/constraints.ts'
import { beginEpochMs } from '../../submit/start-conditions.ts'
import { badUsage } from './getopt.ts'
import { readId, type NamedJob } from './job-ids.ts'

export async function askJob(
  context: Context,
  named: NamedJob,
  verb: JobRequest['verb'],
  constraint: Constraint = {},
): Promise<void> {
  const { job, tasks } = named
  await askVerb(
    context,
    { job, site: '' },
    {
      verb,
      nonce: freshNonce(),
      isOperator: false,
      ...constraint,
      ...(tasks && { tasks: formatRanges(tasks) }),
    },
  )
}

export interface Asks {
  readonly verb: JobRequest['verb']
  readonly wish?: Constraint
  /** The message for an id that no job has, and the exit code for it. */
  unknown(text: string): string
  readonly unknownCode: number
  /** A line for each job that was changed; nothing when left out. */
  done?(text: string): string
  readonly quiet?: boolean
  /** The name that stands before the node's messages. */
  readonly command: string
}

/** Sends a request for each id. If one is refused, the others are still sent. */
export async function askEach(
  context: Context,
  ids: readonly string[],
  asks: Asks,
): Promise<number> {
  const { out, err } = context.terminal
  let worst = 0
  for (const text of ids) {
    const named = readId(text)
    try {
      if (!named) throw new CommandFailure(1, 'not_found', '')
      await askJob(context, named, asks.verb, asks.wish)
      if (asks.done) await out.write(`${asks.done(text)}\n`)
    } catch (error) {
      if (!(error instanceof CommandFailure) || error.code === 'unreachable') throw error
      const isUnknown = error.code === 'not_found'
      const words = isUnknown ? asks.unknown(text) : `${asks.command}: ${text}: ${error.message}`
      if (!asks.quiet) await err.write(`${words}\n`)
      worst = Math.max(worst, isUnknown ? asks.unknownCode : 1)
    }
  }
  return worst
}

export function signalOf(command: string, name: string): NonNullable<Constraint['signal']> {
  const found = signalNames.find((one) => one === name || String(signalNumber(one)) === name)
  if (found) return found
  throw badUsage(command, `signal ${name} cannot be sent; ${signalNames.join(', ')} can`)
}

function signalNumber(name: string): number | undefined {
  return constants.signals[`SIG${name}` as keyof typeof constants.signals]
}

/** The options that can be changed later. Any others are refused by name. */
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
      `${others.join(', ')}: of a job that was handed in only its name, ` +
        'priority, walltime, begin, deadline, queue and hold can be changed',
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
