// Adjusts the config of a personal site to the findings of its probe, and to its owner's decision
// about the center's software.

import { join } from 'node:path'
import type { ProbeCheck, ProbeJob } from '../../../protocol/api/health.ts'
import { licenseOf } from '../../../protocol/rules/jobs/platform/home-software.ts'
import { traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { configFileName, readConfig } from '../../config/config.ts'
import { currentValues, setDefaults, setKeys } from '../../config/files/edit.ts'
import { readModuleTree } from '../../packing/module-tree.ts'
import { proposeExport } from '../../packing/propose-export.ts'
import { askForScratch, licenseCaveat, type Owner } from './create-site.ts'

interface Site {
  readonly directory: string
  readonly site: string
  readonly owner: Owner
}

/** By scheduler: the arguments that charge a job to an account. The others use `-A`. */
const accountArguments: Readonly<Record<string, (account: string) => string[]>> = {
  slurm: (account) => [`--account=${account}`],
  lsf: (account) => ['-P', account],
  htcondor: (account) => [`accounting_group = ${account}`],
}

/** [SETUP-4] Returns whether the config has changed. */
export function applyFindings({ directory, owner }: Site, jobs: readonly ProbeJob[]): boolean {
  const known = currentValues(directory)
  const checks = jobs.flatMap((job) => job.checks)
  const settingsOf = (result: ProbeCheck['result']) =>
    checks.flatMap((one) => (one.result === result ? Object.entries(one.settings ?? {}) : []))
  // What works on one node must not undo what has failed on another.
  const values = Object.fromEntries([
    ...settingsOf('note').filter(([key]) => !known.has(key)),
    ...settingsOf('problem'),
  ])
  const changed = setDefaults(directory, values)
  for (const key of changed) owner.report(`set ${key} = ${values[key]} for the compute nodes`)
  return changed.length > 0
}

/** Asks for the setting without which no job runs. Returns whether the config has changed. */
export async function askForRemedy(parts: Site, { check, text }: ProbeCheck): Promise<boolean> {
  const { directory, site, owner } = parts
  if (check === 'directory') {
    const keys = await askForScratch(owner, { site, why: text })
    if (keys) setKeys(directory, keys)
    else owner.warn(`no job can run here; pass --set ${site}:staging.directory=DIR`)
    return keys !== undefined
  }
  if (check !== 'submission') return false
  const kind = currentValues(directory).get('scheduler.kind')?.slice(1, -1) ?? ''
  const argumentsOf = accountArguments[kind] ?? ((account) => ['-A', account])
  const prompt = `${text}\nAccount to charge, or the submit options that jobs need here (Enter: skip)`
  const answer = await owner.ask('account', prompt)
  const words = answer?.startsWith('-')
    ? (traitsOf(kind).hasOneWordOptions
        ? answer.replace(/(--[\w-]+) +(?=[^ -])/g, '$1=').replace(/ +(?=[^ -])/g, '')
        : answer
      ).split(/ +/)
    : argumentsOf(answer || 'NAME')
  const value = JSON.stringify(words)
  if (answer && setDefaults(directory, { 'scheduler.arguments': value }).length > 0) return true
  owner.warn(
    `jobs from your other clusters cannot run here; pass --set '${site}:scheduler.arguments=${value}'`,
  )
  return false
}

/** [SETUP-5] Returns whether the config has changed. */
export async function decideExport({ directory, site, owner }: Site): Promise<boolean> {
  const known = currentValues(directory)
  if (known.has('data.export_software')) return false
  const { exportedSoftware } = await proposeExport()
  if (exportedSoftware.length === 0) return false
  const { modules } = await readModuleTree({ evaluationsMax: 15, isWanted: () => false })
  const isInstalled = (entry: string): boolean =>
    modules.some(({ name }) => licenseOf(name, [entry]))
  const { licensedModules = [] } = readConfig(join(directory, configFileName)).data
  const withheld = licensedModules.filter(isInstalled).join(', ') || 'none'
  const caveat = `${licenseCaveat} Modules withheld as licensed: ${withheld}.`
  const exported = JSON.stringify(exportedSoftware)
  const text =
    `A job that loads modules needs copies of them at your other clusters.\n${caveat}\n` +
    `May jobs take the other modules in ${exportedSoftware.join(', ')} along?`
  const answer = await owner.ask('export', text, ['yes', 'no'])
  if (answer !== 'yes') {
    const allow = `--set '${site}:data.export_software=${exported}'`
    owner.warn(`jobs cannot take their modules along. To allow it, pass ${allow}. ${caveat}`)
    if (answer === 'no') setKeys(directory, { 'data.export_software': '[]' })
    return answer === 'no'
  }
  const more = new Set<string>()
  for (let note = ''; ;) {
    const prompt = `${note}Further modules that must not leave (Enter: none)`
    const names: string[] = (await owner.ask('licensed', prompt))?.match(/[^\s,]+/g) ?? []
    for (const name of names) more.add(name)
    if (names.every(isInstalled)) break
    note = `No module matches ${names.filter((one) => !isInstalled(one)).join(', ')}.\n`
  }
  const licensed = JSON.stringify([...more, ...licensedModules])
  setKeys(directory, {
    'data.export_software': exported,
    ...(more.size > 0 && { 'data.licensed_modules': licensed }),
  })
  return true
}
