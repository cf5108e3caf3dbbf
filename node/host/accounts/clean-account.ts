// Removes the scheduler jobs, processes and files of a pool account on the daemon's machine, before
// the account passes to another user [ACCOUNT-5]. Every command runs as the account.

import { stat } from 'node:fs/promises'
import { traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { Driver, LocalAccount } from '../../scheduler/driver.ts'
import type { AccountJob } from '../../scheduler/job-account.ts'
import { run, type RunResult } from '../../scheduler/processes/exec.ts'
import { ownEnvironment } from '../../scheduler/processes/inherited-environment.ts'
import {
  crontabCode,
  deleteFiles,
  endProcesses,
  temporaryDirectories,
} from '../../scheduler/processes/leftovers.ts'
import { accountArguments } from '../../scheduler/processes/switch-account.ts'
import { clock } from '../../system/clock.ts'
import { Problem } from '../../system/failure.ts'
import type { Logger } from '../../system/logger.ts'
import { forgetLogin, hostLogin } from '../environment/host-logins.ts'

interface Cleanup {
  readonly driver: Driver
  readonly logger: Logger
  readonly account: LocalAccount
  /** The value of `accounts.cleanup`. */
  readonly directories: readonly string[]
  readonly signal: AbortSignal
  /** Called before the jobs are cancelled. */
  onJobs(jobs: readonly AccountJob[]): Promise<void>
}

/** Schedulers usually kill a job within half a minute of its cancellation. */
const jobsEndMs = 120_000
const pauseMsMax = 8_000
const timeoutMs = 3_600_000

/**
 * Returns files that the account cannot delete. They do not fail the cleanup, because a guest could
 * otherwise disable each account by leaving a file in a directory of another.
 *
 * @throws Problem `account` or a SchedulerFailure if jobs or processes may remain
 */
export async function cleanAccount(cleanup: Cleanup): Promise<string[]> {
  const { driver, account } = cleanup
  // The processes and temporary files of a sandbox end with it.
  const isSandboxed = traitsOf(driver.kind).sandbox === 'driver'
  if (!isSandboxed) await endActivity(cleanup)
  const left = await deleteIn(cleanup, [
    ...(isSandboxed ? [] : temporaryDirectories),
    ...cleanup.directories.map((path) => path.replaceAll('{account}', account.name)),
    ...(await ifOwned(account, account.home)),
  ])
  // A login shell runs only now, because an earlier user may have written the account's profile.
  forgetLogin(driver, account)
  const { login } = await hostLogin(cleanup, account)
  return [...left, ...(await deleteIn(cleanup, await ifOwned(account, login.get('SCRATCH'))))]
}

/** Searching a directory that all users share could take hours. */
async function ifOwned({ uid }: LocalAccount, path = ''): Promise<string[]> {
  const stats = path.startsWith('/') ? await stat(path).catch(() => undefined) : undefined
  return stats?.uid === uid ? [path] : []
}

async function deleteIn(cleanup: Cleanup, directories: readonly string[]): Promise<string[]> {
  if (directories.length === 0) return []
  const { stdout } = await runAs(cleanup, deleteFiles, directories)
  return stdout.split('\n').filter((line) => line !== '')
}

/** A process can submit jobs and a job can start processes, so both must be gone at once. */
async function endActivity(cleanup: Cleanup): Promise<void> {
  const { driver, account, signal } = cleanup
  const untilMs = clock.monotonicMs() + jobsEndMs
  for (let pauseMs = 250; ; pauseMs = Math.min(2 * pauseMs, pauseMsMax)) {
    await runAs(cleanup, endProcesses, [])
    const jobs = (await driver.accountJobs?.list(account, signal)) ?? []
    if (jobs.length === 0) return
    if (clock.monotonicMs() > untilMs) {
      throw new Problem('account', `scheduler job ${jobs[0]!.localId} does not end`)
    }
    await cleanup.onJobs(jobs)
    await driver.accountJobs?.cancel(account, jobs, signal)
    await clock.sleep(pauseMs, signal)
  }
}

async function runAs(
  { account, signal }: Cleanup,
  script: string,
  args: readonly string[],
): Promise<RunResult> {
  const result = await run(
    [...accountArguments(account), 'sh', '-c', script, 'sh', String(account.uid), ...args],
    { timeoutMs, signal, env: ownEnvironment(), cwd: '/' },
  )
  if (result.code === 0) return result
  const cause = result.stderr.trim().slice(0, 200) || `exit code ${result.code}`
  throw new Problem(
    'account',
    result.code === crontabCode
      ? `its crontab remains; run 'crontab -r -u ${account.name}' as root`
      : `the daemon cannot switch to ${account.name} (${cause})`,
  )
}
