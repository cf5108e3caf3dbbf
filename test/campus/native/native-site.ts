// Shared steps of the tests of jobs that go straight to their home's scheduler.

import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { assert, eventually } from '../../harness.ts'
import type { Campus, SiteId } from '../campus.ts'
import type { UserRunOptions } from '../site.ts'

export const inPlace = { 'accounts.in_place': 'true' }

export function nativeUser(
  campus: Campus,
  id: SiteId,
  flavor: NonNullable<UserRunOptions['compat']>,
) {
  const site = campus.site(id)
  const ada = site.user('ada')
  let directory = ''
  const options = () => ({ cwd: directory, compat: flavor })
  const run = async (script: string) => (await ada.run(script, options())).trim()
  const status = (job: string) => site.client.get<JobDetail>(`/v1/jobs/${job}`)
  return {
    run,
    status,
    attempt: (script: string) => ada.attempt(script, options()),
    /** Runs the scheduler's own commands. */
    plain: async (script: string) => (await ada.run(script, { cwd: directory })).trim(),
    async enter(name: string) {
      await ada.run(`chmod 700 ~; mkdir ${name}`)
      directory = name
    },
    write: (path: string, text: string) => ada.write(`${directory}/${path}`, text),
    read: (path: string) => ada.read(`${directory}/${path}`),
    exists: (path: string) => ada.exists(`${directory}/${path}`),
    until: (job: string, holds: (detail: JobDetail) => unknown) =>
      eventually(async () => {
        const detail = await status(job)
        const { note, native } = detail
        assert.ok(holds(detail), `job ${job}: ${note}; ${JSON.stringify(native)}`)
        return detail
      }) as Promise<JobDetail>,
  }
}

export type NativeUser = ReturnType<typeof nativeUser>

export const hasEnded = ({ endedEpochMs }: JobDetail) => endedEpochMs !== undefined
