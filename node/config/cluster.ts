// Resolves the directories of a Kubernetes site, and checks that they are safe and usable.

import { realpathSync } from 'node:fs'
import { resolve } from 'node:path'
import { isInside } from '../../protocol/rules/jobs/roots.ts'
import type { ClusterSettings } from '../scheduler/kubernetes/checks/setup-check.ts'
import type { Config } from './config.ts'

/** Returns undefined at a site with another scheduler. */
export function clusterSettingsOf(config: Config, directory: string): ClusterSettings | undefined {
  const { scheduler, staging } = config
  if (scheduler.kind !== 'kubernetes') return undefined
  const volumePath = resolve(directory, scheduler.driver.volumePath ?? staging.jobsDirectory)
  return { ...scheduler.driver, volumePath }
}

/** Returns why the directories of a Kubernetes site are unsafe or unusable. */
export function whyMisplaced(config: Config, directory: string): string | undefined {
  const settings = clusterSettingsOf(config, directory)
  if (!settings) return undefined
  const volume = realPath(settings.volumePath)
  if (isInside(realPath(directory), volume)) {
    return (
      `the data directory contains this site's keys, so it must not be on the volume of the pods ` +
      `(${volume}); move it to a local disk`
    )
  }
  const jobs = realPath(resolve(directory, config.staging.jobsDirectory))
  return isInside(jobs, volume)
    ? undefined
    : `staging.jobs must be on the volume of the pods; set it to a directory in ${volume}`
}

function realPath(path: string): string {
  try {
    return realpathSync(path)
  } catch {
    // The daemon creates a missing directory.
    return resolve(path)
  }
}
