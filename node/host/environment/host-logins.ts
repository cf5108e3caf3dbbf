// Caches the login environments of a host's accounts, because a login shell may take seconds.

import { traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { AsOwner } from '../../../protocol/rules/jobs/users/as-owner.ts'
import type { Driver, LocalAccount } from '../../scheduler/driver.ts'
import { ownEnvironment } from '../../scheduler/processes/inherited-environment.ts'
import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import type { Logger } from '../../system/logger.ts'
import { loginEnvironment } from './login-environment.ts'
import type { TaskHost } from './task-environment.ts'

export interface LoginParts {
  readonly driver: Driver
  readonly logger: Logger
  /** Returns `data.module_maintainers`, which applies to the daemon's own login. */
  readonly moduleMaintainers?: () => readonly string[] | undefined
}

interface Cached {
  readonly atMs: number
  readonly login: Promise<TaskHost['login']>
}

/** Changes to the site's shell profile take effect after this time. */
const cacheMs = 5 * 60_000
const accountsMax = 1_000
const caches = new WeakMap<Driver, Map<string, Cached>>()

/**
 * Returns an account's login environment. If the login shell fails, logs a warning and uses the
 * previous result.
 */
export async function hostLogin(
  { driver, logger, moduleMaintainers }: LoginParts,
  account: LocalAccount | undefined,
  asOwner?: AsOwner,
): Promise<Omit<TaskHost, 'isHome'>> {
  const source = traitsOf(driver.kind).login
  // An image has none of this machine's software.
  if (source === 'image') return { login: new Map(), isSandboxed: true, hasDefaultImage: true }
  // [FED-3] The host in the other federation adds its own login.
  if (source === 'none') return { login: new Map(), isSandboxed: true }
  const isSandboxed = driver.isolation?.sandbox === 'bubblewrap' && !asOwner
  const cache = caches.get(driver) ?? new Map<string, Cached>()
  caches.set(driver, cache)
  const [name, atMs] = [account?.name ?? '', clock.monotonicMs()]
  const last = cache.get(keyOf(name, isSandboxed))
  if (last && atMs - last.atMs < cacheMs) return { login: await last.login, isSandboxed }
  const login = loginEnvironment({
    account,
    isSandboxed,
    maintainers: moduleMaintainers?.(),
  }).catch((error: unknown) => {
    logger.warn('the login shell failed; tasks may lack modules', {
      account: name,
      error: messageOf(error),
    })
    return last?.login ?? new Map([['PATH', ownEnvironment()['PATH'] ?? '/usr/bin:/bin']])
  })
  if (cache.size >= accountsMax) cache.clear()
  cache.set(keyOf(name, isSandboxed), { atMs, login })
  return { login: await login, isSandboxed }
}

export function forgetLogin(driver: Driver, { name }: LocalAccount): void {
  for (const isSandboxed of [false, true]) caches.get(driver)?.delete(keyOf(name, isSandboxed))
}

function keyOf(account: string, isSandboxed: boolean): string {
  return `${account}:${isSandboxed}`
}
