// Removes a stopped personal site with its job data [SETUP-6].
//
// Invariant: the data directory goes last, so that an interrupted removal can be repeated.

import { readdir, readFile, realpath, rename, rm } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { configFileName, readConfig, type Config } from './config/config.ts'
import { emptyCache } from './data/cache-directory.ts'
import { removeTree } from './data/cache-tree.ts'
import { keptDirectoryName, keptRecordName, keptRecords } from './host/accounts/kept-tasks.ts'
import { probeTagsName } from './host/probe/site-probe.ts'
import { readPlaces } from './host/stage/job-data-place.ts'
import { layerDirectoryName } from './host/system/published-system.ts'
import { openDriver } from './open-driver.ts'
import { membershipOf } from './site/enrollment/existing-site.ts'
import { holdStoppedSite } from './site/open-site.ts'
import { upgradeConfig } from './site/upgrade.ts'
import { ownerFileName, removeIfEmpty } from './staging/space/move-spool.ts'
import type { Store } from './store/level.ts'
import { all, resident } from './store/stored-records.ts'
import { clock } from './system/clock.ts'
import { ignoreAbsent, messageOf, Problem } from './system/failure.ts'

interface Removal {
  readonly directory: string
  readonly isForced: boolean
  readonly warn: (message: string) => void
  /** Resolves when the user's other sites can be removed too. */
  readonly confirm: () => Promise<unknown>
}

/** The owner may have chosen a job directory that has other files too. */
const jobsEntry =
  /^([0-9a-f]{16}(\.(data|files|early|tree))?|\.health|\.probe(-[\w.-]+)?|overlay-probe.*)$/
const shownMax = 5
const cancelMs = 120_000

/** @throws Problem `exists` if work would be lost, or `locked` */
export async function removeSite({ directory, isForced, warn, confirm }: Removal): Promise<void> {
  upgradeConfig(directory)
  const config = readConfig(join(directory, configFileName))
  const [member, places] = [await membershipOf(directory), await readPlaces(directory)]
  const jobs = resolve(directory, places?.jobs.path ?? config.staging.jobs)
  await using opened = new AsyncDisposableStack()
  const held = opened.adopt(await holdStoppedSite(directory, config.site.name), (one) =>
    one.release(),
  )
  const { losses, tags } = await inspect(await held.openStore(), jobs)
  if (losses !== '' && !isForced) {
    throw new Problem(
      'exists',
      `nothing was removed, because the site has ${losses}. Connect, let the jobs finish and fetch ` +
        'their results; or add --force to discard them',
    )
  }
  await confirm()
  if (losses !== '')
    warn(
      `discarding ${losses}. Jobs that you submitted here stay in the scheduler; cancel any that it holds.`,
    )
  const tests = await readFile(join(directory, probeTagsName), 'utf8').catch(ignoreAbsent)
  tags.push(...(tests?.match(/\w+/g) ?? []))
  if (member && tags.length > 0) {
    const rentals = { siteId: `${member.federation} ${member.site}`, isOffered: () => false }
    await cancel(config, { directory, federation: member.federation, rentals }, tags).catch(
      (error: unknown) =>
        warn(`cannot cancel the site's jobs in the scheduler: ${messageOf(error)}`),
    )
  }
  await emptyCache(join(jobs, 'cache'))
  await removeIfEmpty(join(jobs, 'cache'))
  await removeMatching(join(jobs, keptDirectoryName), keptRecordName)
  await removeMatching(jobs, jobsEntry)
  const layer = await realpath(join(directory, layerDirectoryName)).catch(ignoreAbsent)
  if (layer?.endsWith(`/${layerDirectoryName}`)) await removeTree(layer)
  for (const { path, mount } of places?.chunks ?? []) {
    if (mount === undefined) continue
    const owner = await readFile(join(path, ownerFileName), 'utf8').catch(ignoreAbsent)
    if (!owner || owner === `${member?.site} ${member?.federation}\n`) await removeTree(path)
    await removeIfEmpty(dirname(path))
    if (await readdir(dirname(path)).catch(ignoreAbsent))
      warn(`${dirname(path)} remains, because it has other files`)
  }
  const real = await realpath(directory)
  const removed = `${real}.removed-${process.pid}`
  await rename(real, removed)
  await removeTree(removed)
  await rm(directory, { force: true })
}

async function removeMatching(directory: string, pattern: RegExp): Promise<void> {
  for (const entry of (await readdir(directory, { withFileTypes: true }).catch(ignoreAbsent)) ??
    []) {
    const path = join(directory, entry.name)
    if (pattern.test(entry.name)) await (entry.isDirectory() ? removeTree(path) : rm(path))
  }
  await removeIfEmpty(directory)
}

/** Closes the store. */
async function inspect(store: Store, jobsDirectory: string) {
  await using opened = new AsyncDisposableStack()
  opened.adopt(store, (one) => one.close())
  const found = new Map<string, Set<string>>()
  const add = (what: string, name: string): void => {
    const names = found.get(what) ?? new Set()
    found.set(what, names.add(names.size < shownMax ? name : '...'))
  }
  for await (const [, job] of all(store, 'jobs')) {
    const { copyBack, native, state } = job
    const name = String(job.number ?? job.id)
    if (state.kind !== 'ended') add('unfinished jobs', name)
    else if (job.isPurged) continue
    else if (copyBack ? copyBack.complete === 0 : native?.away.length)
      add('results that were not copied back', name)
    // The daemon does not record a fetch.
    else if (!copyBack && !native && job.done + job.failed > 0)
      add('results that you may not have fetched', name)
  }
  const tags: string[] = []
  for await (const [id, { phase, home }] of resident(store, 'hostTranches')) {
    if (phase === 'claimed' || phase === 'settled') continue
    add('tasks or their results', `from ${home}`)
    tags.push(id)
  }
  for (const name of await keptRecords(jobsDirectory))
    add('kept results', join(jobsDirectory, ...name.split('.')))
  return {
    tags,
    losses: [...found].map(([what, names]) => `${what} (${[...names].join(', ')})`).join(' and '),
  }
}

async function cancel(
  config: Config,
  site: Parameters<typeof openDriver>[1],
  tags: readonly string[],
): Promise<void> {
  const [driver, signal] = [openDriver(config, site), clock.deadline(cancelMs)]
  try {
    await driver.start()
    for (const tag of tags)
      if ((await driver.find(tag, signal)) !== undefined) await driver.cancel(tag, 'all', signal)
    // A task that is still running would write to the directories again.
    while (
      (await driver.query(signal)).some(
        ({ tag, status }) => tags.includes(tag) && status.kind !== 'ended',
      )
    )
      await clock.sleep(1_000, signal)
  } finally {
    await driver.stop()
  }
}
