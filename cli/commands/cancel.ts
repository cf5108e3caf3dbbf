// `gridnode cancel`: ends jobs, by a request that their owner signs.

import type { JobDetail, SignedRequest } from '../../node/http/api/jobs.ts'
import { seal } from '../../protocol/base/envelope.ts'
import { unshape } from '../../protocol/base/shape.ts'
import type { Command, Context } from '../base/command.ts'
import { CommandFailure, exitCodes } from '../base/failure.ts'
import { jsonText, printable } from '../base/output.ts'
import { freshNonce, openUser } from '../base/user-key.ts'
import { filterOptions, jobsMeant, verbOptions } from '../jobs/control-command.ts'
import { askVerb, homeOf } from '../jobs/job-home.ts'
import { jobName } from '../jobs/job-name.ts'
import { paintState, tasksText } from '../jobs/job-text.ts'

export const cancel: Command = {
  usage: ['[options] JOB...', '[options] --name NAME'],
  about:
    'Ends jobs: what waits is not started, what runs is ended, results that are there stay. ' +
    'Only who submitted a job can cancel it. Cancelling a job that has ended changes nothing.',
  options: { ...filterOptions, operator: verbOptions['operator']! },
  examples: [
    ['gridnode cancel 3f2a', 'end one job'],
    ['gridnode cancel 3f2a[3-5]', 'end some tasks of an array'],
    ['gridnode cancel --name test', 'end every open job of mine by that name'],
  ],
  run: runCancel,
}

const endedStates: readonly string[] = ['done', 'failed', 'cancelled', 'expired']

async function runCancel(context: Context): Promise<number> {
  const { args, terminal, json, style } = context
  const words = await jobsMeant(context, args.words)
  for (const word of words) jobName(word)
  if (words.length === 0) {
    await terminal.out.write(json ? jsonText([]) : 'no open job is like that\n')
    return exitCodes.done
  }
  const details: JobDetail[] = []
  let firstRefusal: CommandFailure | undefined
  for (const word of words) {
    try {
      details.push(await cancelOne(context, word))
    } catch (error) {
      // If one job cannot be cancelled, the others still are.
      if (!(error instanceof CommandFailure) || error.exitCode !== exitCodes.failed) throw error
      firstRefusal ??= error
      if (words.length > 1) await terminal.err.write(`job ${word}: ${printable(error.message)}\n`)
    }
  }
  if (json && details.length > 0) {
    await terminal.out.write(jsonText(words.length === 1 ? details[0] : details))
  }
  if (!json) {
    for (const { job, state, tasks } of details) {
      const shown =
        state === 'cancelled'
          ? paintState(state, style)
          : endedStates.includes(state)
            ? `has ended (${paintState(state, style)})`
            : 'is being cancelled'
      await terminal.out.write(`job ${job} ${shown}: ${tasksText(tasks)}\n`)
    }
  }
  if (!firstRefusal) return exitCodes.done
  if (words.length === 1) throw firstRefusal
  return exitCodes.failed
}

async function cancelOne(context: Context, word: string): Promise<JobDetail> {
  const { signer } = openUser(context.terminal)
  const isOperator = context.args.flag('operator')
  const home = await homeOf(context, word, isOperator)
  const {
    job,
    name: { tasks },
  } = home
  if (home.site !== '' || tasks !== undefined || isOperator) {
    const constraint = { nonce: freshNonce(), isOperator, ...(tasks !== undefined && { tasks }) }
    return (await askVerb(context, home, { verb: 'cancel', ...constraint })).job
  }
  const request: SignedRequest = { verb: 'cancel', job, at: context.terminal.nowEpochMs() }
  const { note } = seal('request', unshape(request), signer)
  return context.client().post<JobDetail>(`/v1/jobs/${job}/cancel`, note)
}
