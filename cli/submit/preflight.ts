// Requests a job's default budget and advisory notes from the daemon before the job is signed.

import type { DaemonInfo } from '../../protocol/api/jobs.ts'
import type { PreflightNote } from '../../protocol/api/quotes.ts'
import { unshape } from '../../protocol/base/shape.ts'
import type { Microcredits } from '../../protocol/base/units.ts'
import { quotedPart } from '../../protocol/rules/jobs/job-facts.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import { asChildOf } from '../../protocol/rules/jobs/users/task-token.ts'
import type { JobOptions } from '../../protocol/scripts/options/job-options.ts'
import type { Context } from '../base/command.ts'
import { CommandFailure, hasCode } from '../base/failure.ts'
import { printNote } from './notes.ts'

export interface Preflight {
  /** The document with the budget to sign. */
  readonly document: JobDocument
  readonly notes: readonly PreflightNote[]
  readonly startsAtHome?: true | undefined
}

export async function preflight(
  context: Context,
  document: JobDocument,
  options: JobOptions,
): Promise<Preflight> {
  const { notify, notifyTo } = options
  try {
    const { budget, parent, notes, startsAtHome } = await context
      .client()
      .call('POST /v1/preflight', {
        body: {
          job: unshape({ ...quotedPart(document), script: '', args: [] }),
          wishes: {
            ...(notify && { notify }),
            ...(notifyTo !== undefined && { notify_to: notifyTo }),
          },
          has_budget: options.budget === undefined ? 0 : 1,
        },
      })
    return {
      document: { ...asChildOf(parent, document), budget: BigInt(budget) as Microcredits },
      notes,
      startsAtHome,
    }
  } catch (error) {
    // A host sets this variable in every task.
    const isInTask = context.terminal.env['GRIDNODE_CONTRACT'] && !context.client().remote
    if (isInTask && hasCode(error, 'unreachable')) {
      error.message +=
        ' A job can submit jobs to its home only if it was submitted with --may-submit.'
    }
    throw error
  }
}

/** Returns undefined if the daemon is not running, for commands that also work without it. */
export async function preflightIfRunning(
  context: Context,
  document: JobDocument,
  options: JobOptions,
): Promise<Preflight | undefined> {
  try {
    return await preflight(context, document, options)
  } catch (error) {
    if (hasCode(error, 'unreachable')) return undefined
    throw error
  }
}

/** Returns undefined if the daemon does not respond, which `explain` and a dry run do not need. */
export async function daemonInfo({ client }: Context): Promise<DaemonInfo | undefined> {
  try {
    return await client().call('GET /v1/info')
  } catch (error) {
    if (error instanceof CommandFailure) return undefined
    throw error
  }
}

/** Returns notes about the comma-separated addresses to which this site does not send mail. */
export async function mailNotes(context: Context, to: string): Promise<readonly PreflightNote[]> {
  return context.client().call('POST /v1/preflight/mail', { body: { notify_to: to } })
}

export async function printNotes(
  { terminal }: Context,
  notes: readonly PreflightNote[],
  prefix: 'note' | 'gridnode' = 'note',
): Promise<void> {
  for (const { text } of notes) await printNote(terminal, `${prefix}: ${text}`)
}
