// Reads the variables and exported functions of a login shell of the task's account on this host.
// Under plain `sbatch` a job inherits them from the submitter's login. The daemon is a service
// without a login session, so it runs a login shell itself.

import {
  isPossibleVariable,
  isSessionVariable,
} from '../../../protocol/rules/jobs/job-variables.ts'
import { looksSecret } from '../../../protocol/rules/jobs/secret-variables.ts'
import { isSiteVariable } from '../../../protocol/rules/jobs/site-variables.ts'
import {
  loginFiles,
  printUnguarded,
  runGuarded,
  withOwnAccount,
} from '../../packing/module-guard/guarded-shell.ts'
import { SchedulerFailure, type LocalAccount } from '../../scheduler/driver.ts'
import { run } from '../../scheduler/processes/exec.ts'
import { ownEnvironment } from '../../scheduler/processes/inherited-environment.ts'
import { accountArguments } from '../../scheduler/processes/switch-account.ts'

export interface Login {
  /** Account that runs the login shell. Undefined for the daemon's account. */
  readonly account?: LocalAccount | undefined
  /**
   * A sandboxed task cannot read the account's own profile. It gets only the software and storage
   * variables that this profile sets.
   */
  readonly isSandboxed: boolean
  /** The value of `data.module_maintainers`. */
  readonly maintainers?: readonly string[] | undefined
  /** The environment that the login shell starts with; the daemon's by default. */
  readonly base?: Readonly<Record<string, string>>
}

const timeoutMs = 30_000
/** Separates the variables from any output of the profile. */
const marker = 'gridnode-environment'
const separate = `printf '\\0${marker}\\0'`
const print = `${separate}; exec /usr/bin/env -0`

/**
 * Returns the login environment without secrets and session variables. PATH includes the daemon's
 * PATH. If bash is not installed, the result contains only that PATH.
 *
 * @throws SchedulerFailure if the login shell does not finish
 */
export async function loginEnvironment({
  account,
  isSandboxed,
  maintainers,
  base = ownEnvironment(),
}: Login): Promise<Map<string, string>> {
  const env = {
    ...base,
    ...(account && { HOME: account.home, USER: account.name, LOGNAME: account.name }),
  }
  const options = { timeoutMs, env, cwd: '/' }
  // [TRUST-3] A task without a sandbox has the same rights as this shell.
  const isGuarded = isSandboxed && !account
  const read = async (files: string, ...args: readonly string[]): Promise<[string, string][]> => {
    try {
      const { stdout } = await (isGuarded
        ? runGuarded(`${files}\n${separate}; ${printUnguarded}`, {
            ...options,
            maintainers: withOwnAccount(maintainers),
            isLogin: true,
          })
        : run([...accountArguments(account), 'bash', ...args], options))
      return variablesIn(stdout)
    } catch (error) {
      if (error instanceof SchedulerFailure && error.code === 'missing') return []
      throw error
    }
  }
  const [own, system] = await Promise.all([
    read(loginFiles, '-lc', print),
    isSandboxed ? read('. /etc/profile', '--noprofile', '-lc', `. /etc/profile; ${print}`) : [],
  ])
  const shown = own.filter(([name]) => !isSandboxed || isSiteVariable(name))
  const found = new Map([...system, ...shown])
  found.set('PATH', mergedPath({ login: found.get('PATH') ?? '', daemon: base['PATH'] ?? '' }))
  return found
}

function variablesIn(output: string): [string, string][] {
  const parts = output.split('\0')
  if (!parts.includes(marker))
    throw new SchedulerFailure('malformed', 'bash exited while reading the profile')
  return parts
    .slice(parts.indexOf(marker) + 1, -1)
    .map((pair): [string, string] => [
      pair.slice(0, pair.indexOf('=')),
      pair.slice(pair.indexOf('=') + 1),
    ])
    .filter(
      ([name, value]) =>
        isPossibleVariable(name, value) &&
        name !== 'TERM' &&
        !isSessionVariable(name) &&
        !looksSecret(name, value),
    )
}

/**
 * Merges both paths, because Debian's /etc/profile discards the daemon's PATH. Entries that a
 * profile prepends stay first.
 */
function mergedPath(paths: { readonly login: string; readonly daemon: string }): string {
  const [login, daemon] = [paths.login.split(':'), paths.daemon.split(':')]
  const shared = login.findIndex(
    (entry) => daemon.includes(entry) || /^(\/usr(\/local)?)?\/s?bin$/.test(entry),
  )
  const all = [...login.slice(0, shared < 0 ? undefined : shared), ...daemon, ...login]
  return [...new Set(all)].filter((entry) => entry !== '').join(':')
}
