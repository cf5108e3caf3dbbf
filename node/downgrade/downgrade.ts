// Converts the data directory of a stopped site, so that the previous release opens it with the same
// epoch, ledger and jobs.
//
// Invariants: nothing changes while a finding blocks. From the first changed record to the last,
// the database has a layout that no daemon opens, and repeating the command completes the work.

import { resolve } from 'node:path'
import { releasedConfig } from '../config/downgrade/released-config.ts'
import { replaceConfig } from '../config/downgrade/saved-config.ts'
import { requireOwner } from '../site/directory-access.ts'
import { holdStoppedSite } from '../site/open-site.ts'
import { layouts, setLayout } from '../store/layout.ts'
import { convertRecords } from './convert.ts'
import {
  acceptableCodes,
  collectFindings,
  formerCodes,
  type Finding,
  type Found,
} from './findings.ts'
import { inspectOverflow, inspectRecords } from './inspect.ts'

interface DowngradeOptions {
  readonly directory: string
  readonly isDryRun: boolean
  /** The codes of the findings that are accepted as losses. */
  readonly accepted: readonly string[]
  /** The settings file of overflow, if that is set up on this machine. */
  readonly overflowSettings?: string | undefined
  /** Called before anything changes. */
  readonly onPlan?: (plan: DowngradePlan) => Promise<void>
}

interface DowngradePlan {
  readonly blockers: readonly Finding[]
  readonly losses: readonly Finding[]
  readonly replacesConfig: boolean
  readonly replacedFiles: readonly string[]
}

export const previousRelease = { version: '0.6.0', acceptableCodes, formerCodes }

/** @throws Problem or StoreError */
export async function downgrade(
  options: DowngradeOptions,
): Promise<DowngradePlan & { converted: boolean }> {
  const directory = resolve(options.directory)
  const { config, replacements, differences } = releasedConfig(directory)
  const { site, accounts } = config
  requireOwner(directory)
  await using opened = new AsyncDisposableStack()
  const held = opened.adopt(await holdStoppedSite(directory, site.name), (one) => one.release())
  const store = opened.adopt(await held.openStore({ isDowngrade: true }), (one) => one.close())
  async function* inspect(): AsyncIterable<Found> {
    yield* differences
    // A personal site on the proxy machine does not serve the partition.
    const mayForward = !accounts.ownSites?.length
    if (mayForward && options.overflowSettings) yield* inspectOverflow(options.overflowSettings)
    yield* inspectRecords(store)
  }
  const { blockers = [], losses = [] } = Object.groupBy(
    await collectFindings(inspect()),
    ({ code, remedy, isAcceptable }) =>
      !remedy || (isAcceptable && options.accepted.includes(code)) ? 'losses' : 'blockers',
  )
  const replacedFiles = replacements.map(({ file }) => file)
  const plan = { blockers, losses, replacesConfig: replacedFiles.length > 0, replacedFiles }
  await options.onPlan?.(plan)
  if (options.isDryRun || blockers.length > 0) return { ...plan, converted: false }

  await store.commit([setLayout(layouts.downgrading)])
  await convertRecords(store)
  replaceConfig(directory, replacements)
  await store.commit([setLayout(layouts.previous)])
  return { ...plan, converted: true }
}
