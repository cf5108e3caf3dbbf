// Creates the personal site of `gridnode sites connect`, or brings an existing one up to date.

import { accessSync, constants, existsSync, statSync } from 'node:fs'
import { homedir, hostname, userInfo } from 'node:os'
import { join } from 'node:path'
import {
  schedulerKinds,
  traitsOf,
  type SchedulerKind,
} from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { currentValues, setDefaults, setKeys, type KeyValues } from '../../config/files/edit.ts'
import { restricted } from '../../packing/propose-export.ts'
import { Problem } from '../../system/failure.ts'
import { detectSchedulers } from '../detect-scheduler.ts'
import { init } from '../enroll.ts'
import { isSite, personalSite } from '../enrollment/existing-site.ts'
import { holdStoppedSite } from '../open-site.ts'
import { upgradeConfig } from '../upgrade.ts'

/** The user at the laptop. */
export interface Owner {
  report(message: string): void
  warn(message: string): void
  /** Resolves to undefined if the laptop has no terminal. */
  ask(id: string, text: string, choices?: readonly string[]): Promise<string | undefined>
}

interface SitePlan {
  readonly directory: string
  readonly site: string
  readonly sites: readonly string[]
  readonly isFounder: boolean
  readonly set: KeyValues
}

const scratchVariables = `SCRATCH PSCRATCH SCRATCHDIR SCRATCH_DIR CINECA_SCRATCH VSC_SCRATCH
  RCAC_SCRATCH GLOBALSCRATCH MYSCRATCH WORK WORKDIR`.split(/\s+/)
const scratchParents = `/scratch /scratch/users /scratch/user /lustre/scratch /gpfs/scratch
  /cluster/scratch /global/scratch/users /data/scratch /ptmp /nobackup /work`.split(/\s+/)
const promptsMax = 3
export const licenseCaveat =
  "Licenses or the center's rules may forbid copies, and you are responsible for checking them."

/** Returns the options of `init` for a personal site, whose daemon stops whenever the laptop is off. */
export function personalChoices(sites: readonly string[]) {
  return {
    listen: ['/ip4/127.0.0.1/tcp/0'],
    set: {
      'accounts.own_sites': JSON.stringify(sites),
      'tariff.core_hour': '"0 cr"',
      'market.lease': '"7d"',
      'notify.backup_age': '"off"',
    },
  }
}

/** [SETUP-2] Returns the key that keeps bulk data out of the home, if a place is known. */
export function scratchKeys(
  site: string,
  set: KeyValues,
  env: NodeJS.ProcessEnv,
): KeyValues | undefined {
  const given = set['staging.directory'] ?? set['staging.jobs']
  if (given !== undefined) return given.startsWith('"/') ? { 'staging.directory': given } : {}
  const user = env['USER'] ?? userInfo().username
  const parent = [
    ...scratchVariables.map((name) => env[name] ?? ''),
    ...scratchParents.map((one) => join(one, user)),
  ].find(isWritableDirectory)
  return parent === undefined ? undefined : keysBelow(parent, site)
}

/** Returns undefined if the owner names no usable directory. */
export async function askForScratch(owner: Owner, { site, why }: Record<'site' | 'why', string>) {
  let reason = why
  for (let count = 0; count < promptsMax; count++) {
    const text = `${reason}\nDirectory for job data, which the compute nodes share (Enter: your home directory)`
    const answer = await owner.ask('scratch', text)
    if (answer === undefined) break
    const parent = (answer || '~')
      .replace(/^~(?=\/|$)/, homedir())
      .replace(/\$(\w+)/g, (word, name: string) => process.env[name] ?? word)
    if (isWritableDirectory(parent)) return keysBelow(parent, site)
    reason = `${parent} is not the absolute path of a directory that you can write to.`
  }
  return undefined
}

/** @throws Problem `config`, which names what to pass */
export async function prepareSite(plan: SitePlan, owner: Owner): Promise<void> {
  const { directory, sites, set } = plan
  if (!isSite(directory)) await createSite(plan, owner)
  upgradeConfig(directory, (message) => owner.report(message))
  const { ownSites, federation } = (await personalSite(directory))!
  // [SETUP-5] The whole list also covers modules that are installed later.
  const exports = 'data.export_software' in set
  if (exports || !currentValues(directory).has('data.export_software'))
    setDefaults(directory, { 'data.licensed_modules': JSON.stringify(restricted) })
  if (exports) owner.warn(`${licenseCaveat} Only data.licensed_modules are withheld.`)
  const named = sites.filter((one) => !ownSites.includes(one))
  const added = federation && named.length > 0 ? await confirmedSites(plan, named, owner) : named
  const all = JSON.stringify([...ownSites, ...added])
  setKeys(directory, { ...(added.length > 0 && { 'accounts.own_sites': all }), ...set })
  if (added.length > 0) owner.report(`now also runs your jobs from ${added.join(', ')}`)
  if (plan.isFounder && federation === undefined) await init({ directory, found: 'personal' })
}

/** [SETUP-3] A member that already has such a name may be the site of another user. */
async function confirmedSites(plan: SitePlan, names: readonly string[], owner: Owner) {
  await using opened = new AsyncDisposableStack()
  const held = opened.adopt(await holdStoppedSite(plan.directory, plan.site), (one) =>
    one.release(),
  )
  const store = opened.adopt(await held.openStore({ asFound: true }), (one) => one.close())
  const members = await Promise.all(names.map((name) => store.get('members', name)))
  await opened.disposeAsync()
  const confirmed = names.filter((_, at) => members[at] === undefined)
  for (const name of names.filter((one) => !confirmed.includes(one))) {
    const fact = `A site named ${name} has joined earlier.`
    const text = `${fact} Did you create it yourself? Its jobs would run as you.`
    if ((await owner.ask('member', text, ['yes', 'no'])) === 'yes') confirmed.push(name)
    else owner.warn(`${fact} Only if it is yours, add it to accounts.own_sites at ${plan.site}.`)
  }
  return confirmed
}

async function createSite(plan: SitePlan, owner: Owner): Promise<void> {
  const { directory, site } = plan
  owner.report('detecting the scheduler')
  const scheduler = await chooseScheduler(plan, owner)
  const why = 'No scratch directory was found.'
  const scratch =
    scratchKeys(site, plan.set, process.env) ??
    (traitsOf(scheduler).tasksRun !== 'cluster' ? {} : await askForScratch(owner, { site, why }))
  if (!scratch) throw new Problem('config', `${why} Pass --set ${site}:staging.directory=DIR`)
  const { listen, set } = personalChoices(plan.sites)
  await init({
    directory,
    site,
    scheduler,
    listen,
    look: true,
    set: { ...set, ...scratch, ...plan.set },
  })
  const data = scratch['staging.directory'] ?? directory
  owner.report(
    `created the site ${site} in ${directory}; scheduler: ${scheduler}; job data: ${data}`,
  )
}

/** [SETUP-1] */
async function chooseScheduler({ site, set }: SitePlan, owner: Owner): Promise<SchedulerKind> {
  const named = schedulerKinds.find((kind) => set['scheduler.kind'] === `"${kind}"`)
  if (named) return named
  const bin = set['scheduler.bin']?.slice(1, -1)
  const { found, mute } = await detectSchedulers({
    ...process.env,
    ...(bin && { PATH: `${bin}:${process.env['PATH']}` }),
  })
  if (found[0]?.capacity) return found[0].kind
  const [failure] = [
    ...found.map(({ title, why }) => `${title} does not respond (${why})`),
    ...mute.map(({ program, words }) => `${program} does not respond (${words || 'no output'})`),
  ]
  const embedded = `to run jobs on ${hostname()} itself, pass --set ${site}:scheduler.kind=embedded`
  if (failure !== undefined)
    throw new Problem('config', `${failure}. Connect again when it does; ${embedded}`)
  const absent = 'No batch scheduler is in the PATH of your login shell.'
  const text = `${absent}\nRun jobs on ${hostname()} itself? Do not allow this on a login node.`
  if ((await owner.ask('scheduler', text, ['yes', 'no'])) === 'yes') return 'embedded'
  throw new Problem('config', `${absent} Pass --set ${site}:scheduler.bin=DIR; or, ${embedded}`)
}

/** An existing directory may belong to another site. */
function keysBelow(parent: string, site: string): KeyValues {
  let path = join(parent, `gridnode-${site}`)
  for (let number = 2; existsSync(path); number++) path = join(parent, `gridnode-${site}-${number}`)
  return { 'staging.directory': JSON.stringify(path) }
}

function isWritableDirectory(path: string): boolean {
  try {
    accessSync(path, constants.W_OK | constants.X_OK)
    return path.startsWith('/') && statSync(path).isDirectory()
  } catch {
    return false
  }
}
