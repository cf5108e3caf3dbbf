// [FORWARD-2] Looks up jobs by the IDs that users of overflow know from Slurm.

import { jobFormat, parseJobs, phaseIn } from '../../../node/overflow/slurm-job.ts'
import { traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { Context } from '../../base/command.ts'
import { failure, hasCode, type CommandFailure } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { defaultUser } from '../default-user.ts'
import { jobArgument } from '../job-name.ts'
import { openOwnerScheduler } from './owner-scheduler.ts'

const searchedJobsMax = 1_000

/** Returns the job for a task such as `31_1`, or undefined unless the array is one of overflow. */
export async function forwardedTask(context: Context, word: string): Promise<string | undefined> {
  const client = context.client()
  const numbered = await client
    .call('GET /v1/jobs/:id', { id: jobArgument(word.split('_')[0]) })
    .catch((error: unknown) => {
      if (!hasCode(error, 'not_found')) throw error
    })
  if (numbered && !numbered.proxy?.arrayTask) return undefined
  const user = numbered?.user ?? (await defaultUser(context))
  const query = { state: 'all', user, limit: searchedJobsMax } as const
  const jobs = await client.call('GET /v1/jobs', { query })
  const found = jobs.find(({ proxy }) => proxy?.arrayTask === word)
  if (found || !numbered) return found?.job
  // The job with the array's number is another task.
  throw failure('not_found', `task ${word} not found among the newest jobs of ${user}`)
}

/** The daemon never learns of most jobs that stay at home, so only Slurm has their reason. */
export async function withSlurmState(
  context: Context,
  word: string,
  notFound: CommandFailure,
): Promise<CommandFailure> {
  // With a login, the commands in PATH may be those of another cluster.
  if (context.terminal.credentials) return notFound
  const { scheduler } = await context.client().call('GET /v1/info')
  if (!traitsOf(scheduler).hasOverflow) return notFound
  const { shell, signal } = await openOwnerScheduler(context, scheduler)
  const argv = ['squeue', '--all', '--array', '-h', '-t', 'all', '-j', word, '-O', jobFormat]
  const { stdout } = await shell.run({ argv }, signal)
  const job = parseJobs(stdout).find(({ id, name }) => [String(id), name].includes(word))
  if (!job)
    return failure('not_found', `${notFound.message}; for Slurm's record, run 'sacct -j ${word}'`)
  const { State, Partition, Comment } = job.fields
  const phase = phaseIn(Comment) ?? 'gridnode does not track it'
  return failure(
    'not_found',
    printable(`Slurm job ${job.name} is ${State} in ${Partition}; ${phase}`),
  )
}
