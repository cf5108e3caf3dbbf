// Defines the platform that a site publishes [PLATFORM-2], and explains why a job cannot run on it.

import { clip } from '../../../base/clip.ts'
import {
  hash,
  integer,
  list,
  openRecord,
  optional,
  text,
  type Shaped,
} from '../../../base/shape.ts'
import type { Attributes } from '../requirements.ts'
import { knownCause, type StayCause } from '../stay-reasons.ts'
import { repositoriesMax } from './cvmfs.ts'
import { gpuTypesOf, hasGpu, offeredGpuTypes } from './gpu-types.ts'
import { gpusText } from './hardware-names.ts'
import type { HomeSoftware } from './home-software.ts'
import { type Platform, platformLimitText } from './job-platform.ts'
import { missingModule, type ModuleList } from './module-list.ts'
import { compareVersions } from './version-order.ts'

const word = text({ bytesMax: 80 })

/** An absent field is unknown, except for `modules`. */
export const offeredPlatformShape = openRecord({
  /** The version of glibc. */
  libc: optional(word),
  distribution: optional(word),
  cpu_features: optional(list(word, { max: 64 })),
  /** The common programs that a login shell finds. */
  programs: optional(list(word, { max: 64 })),
  /** [PLATFORM-7] Absent if the site has no repository. */
  cvmfs: optional(list(word, { max: repositoriesMax })),
  /** The value of `platform.stack`. */
  stack: optional(word),
  /** [FACT-6] What the scheduler's GPU types stand for. */
  gpus: optional(list(text({ bytesMax: 120 }), { max: 32 })),
  /** 1 if it selects one of them for a job that requests no model. */
  chooses_gpus: optional(integer({ min: 0, max: 1 })),
  /** [FACT-3] 1 if tasks get the additions of their home's prologs. */
  additions: optional(integer({ min: 0, max: 1 })),
  /** The digest of the site's module list; absent if it has no modules. */
  modules: optional(hash()),
})
export type OfferedPlatform = Shaped<typeof offeredPlatformShape>

/** The local platform, as detected and configured. */
export interface OwnPlatform extends Omit<OfferedPlatform, 'modules'> {
  readonly modules?: ModuleList
  /** One version of some modules, as attributes for expressions. */
  readonly software: readonly { readonly name: string; readonly value: string }[]
}

export interface SiteFacts {
  readonly attributes: Attributes
  readonly cvmfs?: readonly string[] | undefined
  readonly stack?: string | undefined
  readonly gpus?: readonly string[] | undefined
  readonly chooses_gpus?: number | undefined
  readonly additions?: number | undefined
  /** The most that a task can have of its home's software. */
  readonly accepts?: HomeSoftware | undefined
  /** [ROOT-8] The `datasetWord` of the data sets that it can mount. */
  readonly datasets?: readonly string[] | undefined
  /** `unpublished` at a gateway; `pending` until its list has arrived. */
  readonly modules: ModuleList | 'none' | 'pending' | 'unpublished'
}

export interface PlatformMismatch {
  /** `unpublished`: the site may have what the job needs. `pending`: the home will soon know. */
  readonly kind: 'lacks' | 'unpublished' | 'pending'
  readonly detail: string
  readonly cause?: StayCause
}

/** A certain mismatch takes precedence over missing information. */
export function platformMismatch(needs: Platform, site: SiteFacts): PlatformMismatch | undefined {
  const { arch, libc, distribution, cpu_features: features, programs } = site.attributes
  const isOlder = (has: string): boolean => compareVersions(has, needs.libc ?? '') < 0
  const gpus = gpuTypesOf(needs.home_gpus)
  const all = [
    because(
      'software_not_exported',
      !!needs.oversized && lacks(`cannot be checked for the job's software: ${platformLimitText}`),
    ),
    because('no_host', ofList(site.datasets ?? [], 'data set', needs.datasets ?? [])),
    because(
      'host_ability',
      needs.software &&
        site.accepts !== 'system' &&
        site.accepts !== needs.software &&
        lacks(`cannot run a job with its home's ${needs.software}`, `home_${needs.software}`),
    ),
    because(
      'no_host',
      needs.stack &&
        site.stack !== needs.stack &&
        lacks(`does not have the software stack ${needs.stack}`, needs.stack),
    ),
    because(
      'cpu',
      needs.arch &&
        ofText(arch, 'architecture', (has) =>
          has === needs.arch ? '' : `is ${has}, but the job's software is for ${needs.arch}`,
        ),
    ),
    because(
      'system',
      needs.libc &&
        ofText(libc, 'C library', (has) =>
          isOlder(has) ? `has glibc ${has}, but the job's software needs ${needs.libc}` : '',
        ),
    ),
    because(
      'system',
      needs.distribution &&
        ofText(distribution, 'distribution', (has) =>
          has === needs.distribution
            ? ''
            : `runs ${has}, but the job's software needs ${needs.distribution}`,
        ),
    ),
    because(
      'cpu',
      ofList(features, 'CPU feature', [...(needs.cpu_features ?? []), ...(needs.home_cpu ?? [])]),
    ),
    because(
      'host_ability',
      !!needs.additions &&
        !site.additions &&
        lacks("cannot provide what the prologs of the job's home add", 'additions'),
    ),
    because(
      'gpu',
      gpus[0] &&
        !hasGpu(
          gpus,
          offeredGpuTypes(site.attributes, site.gpus),
          gpuTypesOf(site.chooses_gpus ? site.gpus : []),
        ) &&
        lacks(`lacks the GPU ${gpusText(gpus)}`, gpus[0].model),
    ),
    because('cvmfs', ofRepositories(needs.cvmfs ?? [], site)),
    because('software_not_exported', ofModules(needs, site)),
    because('system', ofList(programs, 'program', needs.programs ?? [])),
  ].flat()
  const first = (kind: PlatformMismatch['kind']) => all.find((one) => one.kind === kind)
  return first('lacks') ?? first('pending') ?? first('unpublished')
}

type Found = (PlatformMismatch & Pick<StayCause, 'subject'>) | undefined

function because(code: StayCause['code'], found: Found | false | ''): PlatformMismatch[] {
  if (!found) return []
  const { subject, ...mismatch } = found
  return [{ ...mismatch, cause: knownCause({ code, subject }) }]
}

/** @param differenceOf returns '' if the value is suitable */
function ofText(value: unknown, what: string, differenceOf: (has: string) => string): Found {
  if (typeof value !== 'string') return unpublished(`its ${what}`)
  const difference = differenceOf(value)
  return difference === '' ? undefined : lacks(difference)
}

function ofList(value: unknown, what: string, required: readonly string[]): Found {
  if (required.length === 0) return undefined
  if (!Array.isArray(value)) return unpublished(`its ${what}s`)
  const missing = required.find((one) => !one.split('|').some((name) => value.includes(name)))
  return missing === undefined
    ? undefined
    : lacks(`lacks the ${what} ${missing.replaceAll('|', ' or ')}`, missing)
}

function ofRepositories(names: readonly string[], { cvmfs }: SiteFacts): Found {
  if (names.length === 0) return undefined
  const what = 'CVMFS repository'
  return cvmfs ? ofList(cvmfs, what, names) : unpublished(`the ${what} ${names[0]}`)
}

function ofModules(needs: Platform, { modules }: SiteFacts): Found {
  const names = [...(needs.shell_modules ?? []), ...(needs.modules ?? [])]
  if (names.length === 0) return undefined
  if (modules === 'pending') {
    return { kind: 'pending', detail: "the site's module list has not arrived yet" }
  }
  if (modules === 'unpublished') return unpublished(`the module ${names[0]}`)
  const missing =
    modules === 'none'
      ? { name: names[0]! }
      : missingModule(modules, names, { hasFullNames: !!needs.full_names })
  if (!missing) return undefined
  return lacks(
    missing.parents
      ? `has the module ${missing.name} only after ${missing.parents.join(' and ')}`
      : `lacks the module ${missing.name}`,
    missing.name,
  )
}

function lacks(predicate: string, subject?: string): Found {
  return { kind: 'lacks', detail: clip(`the site ${predicate}`, 250), subject }
}

function unpublished(what: string): PlatformMismatch {
  const detail = `the site does not publish ${clip(what, 100)}; to use it anyway, name it in --sites`
  return { kind: 'unpublished', detail }
}
