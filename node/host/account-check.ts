// Checks that job accounts are usable: the daemon can switch to them, they can reach the task
// directories, and they share no group with each other.

import { chmod } from 'node:fs/promises'
import { namedAccounts, type AccountRules } from '../../protocol/rules/jobs/users/account-map.ts'
import type { LocalAccount } from '../scheduler/driver.ts'
import { run } from '../scheduler/processes/exec.ts'
import { ownEnvironment } from '../scheduler/processes/own-environment.ts'
import { accountArguments, usesSudo } from '../scheduler/processes/switch-account.ts'
import { clock } from '../system/clock.ts'
import { messageOf, Problem } from '../system/failure.ts'
import { localAccount } from './local-account.ts'

const timeoutMs = 30_000
const closedCode = 3
const accountsMax = 256
/** Every check adds a line per account to sudo's log. */
const keptMs = { usable: 3_600_000, faulty: 10_000 }
/** A health request waits so long for a check, and otherwise gets the previous result. */
const waitMs = 4_000

/** @throws Problem `account` */
export async function requireAccess(
  account: LocalAccount,
  directory: string,
  signal: AbortSignal,
): Promise<void> {
  const { code, stderr } = await run(
    [...accountArguments(account), 'sh', '-c', `cd "$0" || exit ${closedCode}`, directory],
    { timeoutMs, signal, env: ownEnvironment(), cwd: '/' },
  )
  if (code === 0) return
  const needs = usesSudo()
    ? "; it needs the sudo rule that 'gridnode init' prints, and under " +
      'systemd the drop-in setuid.conf'
    : ''
  throw new Problem(
    'account',
    code === closedCode
      ? `${account.name} cannot enter ${directory}; set staging.jobs to a directory outside the ` +
          'data directory whose parents every job account can traverse'
      : `the daemon cannot switch to ${account.name} (${stderr.trim().slice(0, 200)})${needs}`,
  )
}

/** Returns a function that gives one message for each unusable account, from a recent check. */
export function openAccountCheck(
  /** Undefined if tasks reach their directories through a sandbox. */
  jobsDirectory: string | undefined,
): (rules: AccountRules) => Promise<readonly string[]> {
  let last: { names: string; untilMs: number; faults: readonly string[] } | undefined
  let running: Promise<void> | undefined
  return async (rules) => {
    const all = namedAccounts(rules).slice(0, accountsMax)
    const names = all.join()
    if (names === '') return []
    if (last?.names !== names || clock.monotonicMs() > last.untilMs) {
      running ??= faultsOf(all, jobsDirectory).then((faults) => {
        const untilMs = clock.monotonicMs() + (faults.length > 0 ? keptMs.faulty : keptMs.usable)
        last = { names, untilMs, faults }
        running = undefined
      })
      const late = Promise.withResolvers<void>()
      const timer = clock.after(waitMs, late.resolve)
      await Promise.race([running, late.promise])
      timer.stop()
    }
    return last?.faults ?? []
  }
}

async function faultsOf(names: readonly string[], directory?: string): Promise<string[]> {
  const faults: string[] = []
  const groups = new Map<number, string>()
  for (const name of names) {
    try {
      const signal = clock.deadline(timeoutMs)
      const account = await localAccount(name, '', signal)
      if (directory === undefined) continue
      await chmod(directory, 0o711)
      await requireAccess(account, directory, signal)
      const other = groups.get(account.gid)
      groups.set(account.gid, name)
      if (other === undefined || !usesSudo()) continue
      faults.push(
        `${name} and ${other} have the same primary group and can read each other's ` +
          'tasks; give each a group of its own',
      )
    } catch (error) {
      faults.push(messageOf(error))
    }
  }
  return faults
}
