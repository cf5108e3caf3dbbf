// Parses the options that are given beside a script, and merges a job's options in their order of
// precedence [SCRIPT-2].

import type { SiteName } from '../base/ids.ts'
import { dialects, type Dialect } from '../rules/jobs/job.ts'
import { overrideJobOptions, type JobOptions } from './options/job-options.ts'
import { joinJobOptions, readSpelledOption } from './options/option-table.ts'

export interface OptionLayers {
  readonly site: JobOptions
  readonly commandLine: JobOptions
  readonly merged: JobOptions
}

/** In increasing precedence. */
interface OptionSources {
  readonly site: JobOptions
  /** The user's own defaults. */
  readonly user?: JobOptions
  readonly script: JobOptions
  readonly commandLine?: JobOptions
}

export interface GivenOptions {
  /** The valid options. */
  readonly overrides: JobOptions
  readonly dialect: Dialect | undefined
  /** `name` is as it was given. */
  readonly errors: readonly { readonly name: string; readonly detail: string }[]
}

export function optionLayers(sources: OptionSources): OptionLayers {
  const { site, user = {}, script, commandLine = {} } = sources
  const merged = [user, script, commandLine].reduce(overrideJobOptions, site)
  return { site, commandLine, merged }
}

/** In a federation with a member named `home`, `--sites home` selects that member. */
export function withNamedSite(
  layers: OptionLayers,
  isMember: (name: SiteName) => boolean,
): OptionLayers {
  const { place, isPlaceFromSites, ...rest } = layers.merged
  const name = place as SiteName
  return isPlaceFromSites && isMember(name)
    ? { ...layers, merged: { ...rest, sites: [name] } }
    : layers
}

/** Parses the options of a command line, a request or a form. A flag may have no value. */
export function readGivenOptions(
  given: readonly { readonly name: string; readonly value: string | undefined }[],
): GivenOptions {
  const found: JobOptions[] = []
  const errors: GivenOptions['errors'][number][] = []
  let dialect: Dialect | undefined
  for (const { name, value = 'true' } of given) {
    if (name === 'dialect') {
      dialect = dialects.find((one) => one === value)
      const detail = `expected one of ${dialects.join(', ')}, got '${value}'`
      if (!dialect) errors.push({ name, detail })
      continue
    }
    const read = readSpelledOption(name, value)
    if (read?.ok) found.push(read.value)
    else errors.push({ name, detail: read?.refusal.detail ?? 'is not a supported option' })
  }
  return { overrides: joinJobOptions(found), dialect, errors }
}
