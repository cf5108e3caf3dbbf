// Determines the config of a new site: a file that init generates from its options, or one that the
// administrator deployed first, which init never changes.

import { symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { parseSiteName } from '../../../protocol/base/ids.ts'
import {
  traitsOf,
  type SchedulerKind,
} from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import {
  configFileName,
  localMachine,
  parseConfig,
  parseSources,
  type Config,
  type LoadedConfig,
} from '../../config/config.ts'
import { valuesByKey } from '../../config/files/merge.ts'
import { requireProtected } from '../../config/files/permissions.ts'
import {
  configFiles,
  hasEntry,
  includeName,
  initDefaultsName,
  isSameFile,
  readSources,
  siteConfigFiles,
  type ConfigSource,
} from '../../config/files/sources.ts'
import { whyUnusable } from '../../config/files/usable.ts'
import {
  appliedDefaults,
  chosenText,
  configText,
  initDefaults,
  recordedDefaults,
  type InitialConfig,
} from '../../config/text.ts'
import { proposalLines, proposedKeys, proposeExport } from '../../packing/propose-export.ts'
import { messageOf, Problem } from '../../system/failure.ts'
import { createFile } from '../../system/files.ts'
import { advice, hasAdvice, survey } from '../host-environment.ts'
import { differingKeys } from './existing-site.ts'

/** `scheduler` defaults to the detected one if `look` is set, and otherwise to the embedded executor. */
export interface ConfigChoices extends Partial<InitialConfig> {
  readonly directory: string
  /** The absolute path of a deployed config file. */
  readonly config?: string
  /** Detects a scheduler and software on this machine. */
  readonly look?: boolean
}

interface PlannedConfig {
  readonly config: Config
  readonly notes: readonly string[]
  /** The entries of the data directory that belong to a deployed config. */
  readonly deployed: readonly string[]
  /** Creates the config's other entries in a directory. */
  write(building: string): void
}

/** A machine without IPv6 uses only the IPv4 address. */
const defaultListen = ['/ip4/0.0.0.0/tcp/7700', '/ip6/::/tcp/7700']

/** @throws Problem */
export function planConfig(choices: ConfigChoices): Promise<PlannedConfig> {
  const own = join(choices.directory, configFileName)
  const file = choices.config ?? (hasEntry(own) ? own : undefined)
  return file === undefined ? planGenerated(choices) : planDeployed(choices, file)
}

async function planGenerated(choices: ConfigChoices): Promise<PlannedConfig> {
  const { site = '', listen = defaultListen } = choices
  if (!parseSiteName(site)) {
    throw new Problem(
      'config',
      'expected a site name of lowercase letters, digits, - and ., such as site-a.example, got ' +
        `${JSON.stringify(site)}`,
    )
  }
  const detected = choices.look ? await survey(choices.scheduler, choices.set) : undefined
  const scheduler = detected?.scheduler ?? choices.scheduler ?? 'embedded'
  const set = { ...detected?.set, ...choices.set }
  const machine = localMachine()
  const proposal = await exportProposal(choices, scheduler, Object.keys(set))
  const text = configText({ ...choices, site, listen, scheduler, set }, machine, proposal.keys)
  const config = parseConfig(text, configFileName, machine)
  return {
    config,
    notes: [...(detected?.notes ?? (await advice(config, machine))), ...proposal.notes],
    deployed: [],
    write(building) {
      createFile(join(building, configFileName), text, 0o600)
      createFile(join(building, initDefaultsName), recordedDefaults().text, 0o600)
    },
  }
}

async function planDeployed(choices: ConfigChoices, file: string): Promise<PlannedConfig> {
  const { directory } = choices
  const own = join(directory, configFileName)
  const isInPlace = isSameFile(own, file)
  if (isInPlace) siteConfigFiles(own)
  const defaults = initDefaults()
  const loaded = loadDeployed({ file, directory }, defaults)
  requireChoices(choices, loaded)
  // Detection would miss a scheduler that is down, or is installed later.
  const why = choices.look ? missingScheduler(loaded) : undefined
  if (why !== undefined) throw new Problem('config', why)
  const applied = appliedDefaults(readSources(configFiles(file)), loaded.text)
  return {
    config: loaded.config,
    notes: [
      ...(await advice(loaded.config, localMachine())),
      ...(choices.look ? await detectionNotes(loaded) : []),
      ...(
        await exportProposal(choices, loaded.config.scheduler.kind, [
          ...valuesByKey(loaded.text).keys(),
        ])
      ).notes,
      ...listNote('These defaults apply, because the configuration omits the keys:', applied),
    ],
    deployed: isInPlace ? [configFileName, includeName] : [],
    write(building) {
      createFile(join(building, initDefaultsName), defaults.text, 0o600)
      if (!isInPlace) symlinkSync(file, join(building, configFileName))
    },
  }
}

/** [EXPORT-8] The owner of a personal site is asked later [SETUP-5]. */
async function exportProposal(
  { look }: ConfigChoices,
  scheduler: SchedulerKind,
  set: readonly string[],
) {
  const isDecided = set.includes('data.export_software') || set.includes('accounts.own_sites')
  if (!look || isDecided || traitsOf(scheduler).login !== 'host') return { keys: [], notes: [] }
  try {
    const proposal = await proposeExport()
    const [heading = '', ...lines] = proposalLines(proposal)
    return { keys: proposedKeys(proposal), notes: listNote(heading, lines) }
  } catch (error) {
    return { keys: [], notes: [`The site's modules could not be read: ${messageOf(error)}.`] }
  }
}

/** Reads a config that the site in `directory` does not use yet. @throws Problem */
export function loadDeployed(
  { file, directory }: { readonly file: string; readonly directory: string },
  defaults: ConfigSource | undefined,
): LoadedConfig {
  const files = configFiles(file)
  const loaded = parseSources(readSources(files), localMachine(), defaults)
  requireProtected(files, { uid: process.getuid?.(), directory })
  const why = whyUnusable(loaded.config)
  if (why !== undefined) throw new Problem('config', why)
  return loaded
}

/** Rejects options that a config which init may not change contradicts. @throws Problem */
export function requireChoices(choices: ConfigChoices, { file, text }: LoadedConfig): void {
  const keys = differingKeys({ expected: chosenText(choices), actual: text })
  if (keys === undefined) return
  throw new Problem(
    'exists',
    `the command line and ${file} differ in ${keys}; nothing was changed. init does not edit a ` +
      'configuration: change the file, or omit these arguments.',
  )
}

/** Returns a message if a config selects the embedded executor only by omission. */
export function missingScheduler({ file, text }: LoadedConfig): string | undefined {
  if (valuesByKey(text).has('scheduler.kind')) return undefined
  return (
    `${file} names no scheduler, so jobs would run on this machine. Set kind in [scheduler], ` +
    'for example to "slurm" or "embedded".'
  )
}

/**
 * Reports the state of the scheduler, and the keys that init would have set for this machine.
 * @throws Problem if the config omits the scheduler's location
 */
async function detectionNotes({ config, file, text }: LoadedConfig): Promise<string[]> {
  const values = valuesByKey(text)
  const { scheduler, set, notes } = await survey(config.scheduler.kind, Object.fromEntries(values))
  const omitted = Object.fromEntries(Object.entries(set).filter(([key]) => !values.has(key)))
  const lines = chosenText({ set: omitted })
    .split('\n')
    .filter((line) => line !== '')
  const { isLocationKey } = await import('../detect-scheduler.ts')
  if (Object.keys(omitted).some((key) => isLocationKey(scheduler, key))) {
    const heading =
      "the scheduler was found through this shell's environment, which a service does not " +
      `have; add these keys to ${file}:`
    throw new Problem('config', listNote(heading, lines).join(''))
  }
  // The survey searches only the PATH.
  const isRelevant = !hasAdvice(scheduler) && !values.has('scheduler.bin')
  return [
    ...(isRelevant ? notes : []),
    ...listNote('These keys were detected, but apply only if you add them:', lines),
  ]
}

function listNote(heading: string, lines: readonly string[]): string[] {
  return lines.length === 0 ? [] : [[heading, ...lines].join('\n  ')]
}
