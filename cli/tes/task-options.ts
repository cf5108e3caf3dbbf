// Converts the name and the resources of a TES task to job options.

import { clip } from '../../protocol/base/clip.ts'
import { readGivenOptions } from '../../protocol/scripts/option-layers.ts'
import { overrideJobOptions, type JobOptions } from '../../protocol/scripts/options/job-options.ts'
import { optionSpellings, type OptionName } from '../../protocol/scripts/options/option-table.ts'
import type { Arguments } from '../base/arguments.ts'
import { usageFailure } from '../base/failure.ts'
import type { TesTask } from './task-document.ts'

/** The options of `submit` that `gridnode tes` and `backend_parameters` accept. */
export const parameterNames: readonly OptionName[] = [
  'cores',
  'memory',
  'walltime',
  'gpus',
  'licences',
  'queue',
  'priority',
  'start-within',
  'place',
  'sites',
  'policy',
  'require',
  'rank',
  'budget',
  'at-most',
  'interruptible',
  'project',
  'allocation',
]

/** Removes the unsupported `backend_parameters`, and returns a warning for each ignored field. */
export function withSupportedResources(task: TesTask): { task: TesTask; warnings: string[] } {
  const { resources } = task
  const warnings = resources?.disk_gb ? ['disk_gb is ignored: sites do not reserve disk space'] : []
  if (!resources?.backend_parameters) return { task, warnings }
  const supported = Object.entries(resources.backend_parameters).filter(([key]) => {
    const option = optionSpellings.get(spellingOf(key))?.option
    if (option && parameterNames.includes(option)) return true
    const message = `backend parameter '${key}' is not supported; see 'gridnode help tes'`
    if (resources.backend_parameters_strict) throw usageFailure(message)
    warnings.push(message)
    return false
  })
  const backend_parameters = Object.fromEntries(supported)
  return { task: { ...task, resources: { ...resources, backend_parameters } }, warnings }
}

/** In increasing precedence: `defaults`, the standard resources, `backend_parameters`. */
export function taskOptions(
  { name, resources = {} }: TesTask,
  defaults: Arguments['given'],
): JobOptions {
  const { cpu_cores: cores, ram_gb: gib, preemptible, zones = [] } = resources
  const parameters = Object.entries(resources.backend_parameters ?? {})
  const standard: JobOptions = {
    ...(name && { name: clip(name.replaceAll(/\p{Cc}/gu, ' '), 128) }),
    ...(cores && { cores }),
    // Cromwell and Nextflow divide bytes by 2^30.
    ...(gib && { memoryMib: Math.ceil(gib * 1_024) }),
    ...(preemptible !== undefined && { interruptible: preemptible }),
    ...(zones.length > 0 && readOptions([{ name: 'sites', value: zones.join(',') }], 'zones: ')),
  }
  const given = parameters.map(([key, value]) => ({ name: spellingOf(key), value }))
  return [standard, readOptions(given, 'backend parameter ')].reduce(
    overrideJobOptions,
    readOptions(defaults, '--'),
  )
}

/** @throws a usage failure, which starts with `prefix` and the name of the option */
export function readOptions(given: Arguments['given'], prefix: string): JobOptions {
  const { errors, overrides } = readGivenOptions(given)
  for (const { name, detail } of errors) throw usageFailure(`${prefix}${name}: ${detail}`)
  return overrides
}

/** Keys are case-insensitive, and the name of a WDL attribute cannot contain a hyphen. */
function spellingOf(key: string): string {
  return key.toLowerCase().replaceAll('_', '-')
}
