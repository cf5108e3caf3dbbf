// Converts the data directory of a stopped site, so that the previous release opens it with the same
// epoch, ledger and jobs. Task directories and the drivers' files need no conversion.
//
// Invariants: nothing changes while a finding blocks. From the first changed record to the last,
// the database has a layout that no daemon opens, and repeating the command completes the work.

import { resolve } from 'node:path'
import { loadConfig } from '../config/config.ts'
import { releasedConfig } from '../config/downgrade/released-config.ts'
import { originalConfigPath, replaceConfig } from '../config/downgrade/saved-config.ts'
import { readText } from '../config/files/sources.ts'
import { requireOwner } from '../site/directory-access.ts'
import { holdStoppedSite } from '../site/open-site.ts'
import { layouts, setLayout } from '../store/layout.ts'
import { clock } from '../system/clock.ts'
import { convertRecords } from './convert.ts'
import { acceptableCodes, collectFindings, type Finding, type Found } from './findings.ts'
import { inspectRecords } from './inspect.ts'
import { remove } from './records.ts'
import { writeSpoolFiles } from './spool-files.ts'

interface DowngradeOptions {
  readonly directory: string
  readonly isDryRun: boolean
  /** The codes of the findings that are accepted as losses. */
  readonly accepted: readonly string[]
  /** Called before anything changes. */
  readonly onPlan?: (plan: DowngradePlan) => Promise<void>
}

interface DowngradePlan {
  readonly blockers: readonly Finding[]
  readonly losses: readonly Finding[]
  readonly replacesConfig: boolean
}

export const previousRelease = { version: '0.3.0', acceptableCodes }

/** @throws Problem or StoreError */
export async function downgrade(
  options: DowngradeOptions,
): Promise<DowngradePlan & { converted: boolean }> {
  const directory = resolve(options.directory)
  const path = originalConfigPath(directory)
  const { config, text } = loadConfig(path)
  const { site, staging } = config
  requireOwner(directory)
  const released = releasedConfig({ merged: text, main: readText(path) })
  await using opened = new AsyncDisposableStack()
  const held = opened.adopt(await holdStoppedSite(directory, site.name), (one) => one.release())
  const store = opened.adopt(await held.openStore({ isDowngrade: true }), (one) => one.close())
  const nowEpochMs = clock.now()
  async function* inspect(): AsyncIterable<Found> {
    yield* released.differences
    const jobsDirectory = resolve(directory, staging.jobsDirectory)
    yield* inspectRecords({ store, directory, jobsDirectory, name: site.name, nowEpochMs })
  }
  const { blockers = [], losses = [] } = Object.groupBy(
    await collectFindings(inspect()),
    ({ code, remedy, isAcceptable }) =>
      !remedy || (isAcceptable && options.accepted.includes(code)) ? 'losses' : 'blockers',
  )
  const plan = { blockers, losses, replacesConfig: released.text !== undefined }
  await options.onPlan?.(plan)
  if (options.isDryRun || blockers.length > 0) return { ...plan, converted: false }

  await writeSpoolFiles(store, directory)
  await store.commit([setLayout(layouts.downgrading), remove('spoolTotals', 'totals')])
  await convertRecords(store, { nowEpochMs, keepResultsSeconds: staging.keepResultsSeconds })
  replaceConfig(directory, released.text)
  await store.commit([setLayout(layouts.first)])
  return { ...plan, converted: true }
}
