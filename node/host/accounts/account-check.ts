// Checks that job accounts are usable: the daemon can switch to them, they can reach the task
// directories, and no other account has their primary group.

import { chmod } from 'node:fs/promises'
import { namedAccounts, type AccountRules } from '../../../protocol/rules/jobs/users/account-map.ts'
import type { LocalAccount } from '../../scheduler/driver.ts'
import { run, type RunResult } from '../../scheduler/processes/exec.ts'
import { ownEnvironment } from '../../scheduler/processes/inherited-environment.ts'
import { accountArguments, usesSudo } from '../../scheduler/processes/switch-account.ts'
import { clock } from '../../system/clock.ts'
import { messageOf, Problem } from '../../system/failure.ts'
import { orTimeout } from '../../system/waiting.ts'
import { localAccount } from './local-account.ts'

const timeoutMs = 30_000
const inaccessibleCode = 3
const killedCode = 137
const accountsMax = 256
/** How long a result is cached. Every check adds one line per account to the sudo log. */
const cacheMs = { usable: 3_600_000, faulty: 10_000 }
/** How long a health request waits for a check before it gets the previous result. */
const waitMs = 4_000

/**
 * Verifies that the account can enter the directory.
 *
 * @throws Problem `account`
 */
export async function requireAccess(
  account: LocalAccount,
  directory: string,
  signal: AbortSignal,
): Promise<void> {
  const attempt = (): Promise<RunResult> =>
    run(
      [...accountArguments(account), 'sh', '-c', `cd "$0" || exit ${inaccessibleCode}`, directory],
      { timeoutMs, signal, env: ownEnvironment(), cwd: '/' },
    )
  let result = await attempt()
  // The cleanup of a pool account kills all of its processes, twice.
  for (let tries = 0; tries < 2 && result.code === killedCode; tries++) result = await attempt()
  const { code, stderr } = result
  if (code === 0) return
  const hint = usesSudo()
    ? "; this requires the sudo rule that 'gridnode init' prints and, under systemd, the " +
      'drop-in setuid.conf'
    : ''
  throw new Problem(
    'account',
    code === inaccessibleCode
      ? `${account.name} cannot enter ${directory}; set staging.jobs to a directory outside the ` +
          'data directory whose parents every job account can traverse'
      : `the daemon cannot switch to ${account.name} (${stderr.trim().slice(0, 200)})${hint}`,
  )
}

/** Returns a function that lists one message per unusable account, from a recent check. */
export function openAccountCheck(
  /**
   * Parent of the job directories. Undefined if tasks access their directories through a sandbox.
   */
  jobsDirectory: string | undefined,
): (rules: AccountRules) => Promise<readonly string[]> {
  let last: { names: string; untilMs: number; faults: readonly string[] } | undefined
  let running: Promise<void> | undefined
  return async (rules) => {
    const all = namedAccounts(rules).slice(0, accountsMax)
    const names = all.join()
    if (names === '') return []
    if (last?.names !== names || clock.monotonicMs() > last.untilMs) {
      running ??= checkAccounts(all, jobsDirectory).then((faults) => {
        const untilMs = clock.monotonicMs() + (faults.length > 0 ? cacheMs.faulty : cacheMs.usable)
        last = { names, untilMs, faults }
        running = undefined
      })
      await orTimeout(running, waitMs)
    }
    return last?.faults ?? []
  }
}

async function checkAccounts(names: readonly string[], directory?: string): Promise<string[]> {
  const problems: string[] = []
  const groups = new Map<number, string>()
  const users = directory !== undefined && usesSudo() ? await listUsers() : []
  for (const name of names) {
    try {
      const signal = clock.deadline(timeoutMs)
      const account = await localAccount(name, '', signal)
      if (directory === undefined) continue
      await chmod(directory, 0o711)
      await requireAccess(account, directory, signal)
      const other =
        groups.get(account.gid) ??
        users.find(({ uid, gid }) => gid === account.gid && uid !== account.uid)?.name
      groups.set(account.gid, name)
      if (other === undefined || !usesSudo()) continue
      problems.push(
        `${name} and ${other} have the same primary group and can read each other's job files; ` +
          'give each account a separate group',
      )
    } catch (error) {
      problems.push(messageOf(error))
    }
  }
  return problems
}

/** A directory service may list only some of its users, or take too long. */
async function listUsers(): Promise<{ name: string; uid: number; gid: number }[]> {
  const listed = await run(['getent', 'passwd'], { timeoutMs }).catch(() => undefined)
  return (listed?.stdout ?? '').split('\n').map((line) => {
    const [name = '', , uid, gid] = line.split(':')
    return { name, uid: Number(uid), gid: Number(gid) }
  })
}
