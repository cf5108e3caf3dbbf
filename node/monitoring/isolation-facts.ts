// Determines for the health checks whether tasks can reach the site's keys, and whether the job
// accounts work.

import { resolve } from 'node:path'
import { traitsOf } from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { Config } from '../config/config.ts'
import { exposureOf } from '../config/isolation.ts'
import { openAccountCheck } from '../host/accounts/account-check.ts'
import type { Driver } from '../scheduler/driver.ts'
import type { HealthFacts } from './health-facts.ts'

export function openIsolationFacts(parts: {
  readonly directory: string
  readonly driver: Driver
  config(): Config
}): (config: Config) => Promise<Pick<HealthFacts, 'exposure' | 'accountErrors'>> {
  const { directory, driver } = parts
  // These two sections take effect only after a restart.
  const { scheduler, staging } = parts.config()
  const check = openAccountCheck(
    traitsOf(driver.kind).tasksRun === 'locally'
      ? undefined
      : resolve(directory, staging.jobsDirectory),
  )
  return async (config) => ({
    exposure: exposureOf({ ...config, scheduler }, driver.isolation?.sandbox === 'bubblewrap'),
    accountErrors: await check(config.accounts),
  })
}
