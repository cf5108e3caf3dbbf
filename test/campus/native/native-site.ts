// Shared steps of the tests of jobs that go straight to their home's scheduler.

import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { assert, eventually } from '../../harness.ts'
import type { Campus, SiteId } from '../campus.ts'
import type { UserRunOptions } from '../site.ts'
import { shellWait } from './batches.ts'

export const inPlace = { 'accounts.in_place': 'true' }

export function nativeUser(
  campus: Campus,
  id: SiteId,
  flavor: NonNullable<UserRunOptions['compat']>,
  userName = 'ada',
) {
  const site = campus.site(id)
  const user = site.user(userName)
  let directory = ''
  const options = () => ({ cwd: directory, compat: flavor })
  const run = async (script: string) => (await user.run(script, options())).trim()
  const status = (job: string) => site.client.get<JobDetail>(`/v1/jobs/${job}`)
  const until = (job: string, holds: (detail: JobDetail) => unknown): Promise<JobDetail> => {
    let isFinal = false
    return eventually(
      async () => {
        const detail = await status(job)
        const { note, native } = detail
        isFinal = isSettled(detail)
        assert.ok(holds(detail), `job ${job}: ${note}; ${JSON.stringify(native)}`)
        return detail
      },
      {
        what: `job ${job}: ${holds.toString()}`,
        unless: () => (isFinal ? 'it has ended' : undefined),
      },
    )
  }
  return {
    run,
    status,
    attempt: (script: string) => user.attempt(script, options()),
    /** Runs the scheduler's own commands. */
    plain: async (script: string) => (await user.run(script, { cwd: directory })).trim(),
    /** Waits for a condition that uses the scheduler's own commands. */
    waitFor: (condition: string) => user.run(shellWait(condition), { cwd: directory }),
    async enter(name: string) {
      await user.run(`chmod 700 ~; mkdir ${name}`)
      directory = name
    },
    write: (path: string, text: string) => user.write(`${directory}/${path}`, text),
    read: (path: string) => user.read(`${directory}/${path}`),
    exists: (path: string) => user.exists(`${directory}/${path}`),
    until,
    /** Waits for the end of a job that must leave its full home. */
    async endElsewhere(job: string) {
      const detail = await until(job, (one) => hasEnded(one) || one.native?.staysBecause)
      assert.ok(hasEnded(detail), `job ${job} stays: ${detail.native?.staysBecause}`)
      return detail
    },
  }
}

export type NativeUser = ReturnType<typeof nativeUser>

export const hasEnded = ({ endedEpochMs }: JobDetail) => endedEpochMs !== undefined

export const isSettled = (job: JobDetail): boolean => hasEnded(job) && job.held === '0'

/** Returns a user in a new directory, with the batch commands of the site's own scheduler. */
export async function workAt(
  { campus, owner }: { readonly campus: Campus; readonly owner: string },
  id: 'slurm' | 'sge',
  directory: string,
): Promise<NativeUser> {
  const user = nativeUser(campus, id, id === 'sge' ? 'grid_engine' : 'slurm', owner)
  await user.enter(directory)
  return user
}
