// [PLATFORM-1] Defines what a job needs from a site's platform.

import {
  integer,
  list,
  oneOf,
  optional,
  record,
  shaped,
  text,
  unshape,
  type Shaped,
} from '../../../base/shape.ts'
import type { HomeSoftware } from './home-software.ts'
import { nodeSelectorShape, selectorsMax, type NodeSelector } from './node-selectors.ts'

/** The fields of `JobOptions` from which the platform is derived. */
export interface PlatformOptions {
  readonly platform?: PlatformOption
  /** `a|b` accepts either feature. */
  readonly cpuFeatures?: readonly string[]
  readonly nodeSelection?: readonly SelectionOption[]
  /** The queue in which the job waits in its home's scheduler. */
  readonly homeQueue?: string | undefined
  /** [FACT-5] What its selection means for other sites. */
  readonly homeNodes?: {
    readonly homeCpu?: readonly string[] | undefined
    readonly homeGpus?: readonly string[] | undefined
    readonly ownGpu?: string | undefined
  }
  /** It would have whole nodes at its home. */
  readonly isExclusive?: true
  readonly needsAdditions?: true
}

/** A node selector with the directive that states it. */
export interface SelectionOption extends NodeSelector {
  readonly line: number
  readonly option: string
  /** The cluster-specific part of the directive, for messages. */
  readonly what: string
}

/** What the files that are sent with a job need from another site. */
interface PlatformOption {
  readonly software?: HomeSoftware | undefined
  readonly stack?: string | undefined
  readonly homeCpu?: readonly string[] | undefined
  readonly datasets?: readonly string[] | undefined
  readonly arch?: string
  /** The lowest version of glibc, such as `2.28`. */
  readonly libc?: string
  /** The site must have the distribution of the submitting machine. */
  readonly distribution?: true
  /** Programs that the job runs by name. Only `systemPrograms` are checked. */
  readonly programs?: readonly string[]
  /** Modules of the submitting shell whose programs the job uses. */
  readonly modules?: readonly string[]
  /** The client has determined the versions that all of the job's modules have at the home. */
  readonly hasFullNames?: true
}

/** For each list of a platform. */
export const platformNamesMax = 1_000
const platformNameBytesMax = 256
export const platformLimitText =
  `a job can name at most ${platformNamesMax} modules, programs or repositories, each in at most ` +
  `${platformNameBytesMax} bytes`

const name = text({ bytesMax: platformNameBytesMax })
const names = optional(list(name, { min: 1, max: platformNamesMax }))
const flag = optional(integer({ min: 1, max: 1 }))

export const platformShape = record({
  arch: optional(name),
  /** The lowest version of glibc. */
  libc: optional(name),
  /** As sites publish it, such as `rhel-8`. */
  distribution: optional(name),
  /** The owner has requested these, so they apply to the home too. `a|b` accepts either. */
  cpu_features: names,
  programs: names,
  /** The modules that the job's scripts load, in order. */
  modules: names,
  /** The modules that were loaded in the submitting shell, in order. */
  shell_modules: names,
  /** [PLATFORM-9] 1: a module matches only the module of exactly that name. */
  full_names: flag,
  /** The CVMFS repositories that the job's scripts name. */
  cvmfs: names,
  /** [SOFT-1] The job has this software of its home, and needs a host that can run it. */
  software: optional(oneOf('modules', 'system')),
  /** [ROOT-8] NAME@VERSION of each layer that is a data set. */
  datasets: names,
  /** The host must declare this `platform.stack`. */
  stack: optional(name),
  /** The CPU features of the nodes on which the job would run at its home. Only other sites need them. */
  home_cpu: names,
  /** [FACT-6] Other sites need one of these GPUs. */
  home_gpus: names,
  /** The GPU type for the home's scheduler, if the requirement has no model. */
  own_gpu: optional(name),
  /** [FACT-3] 1: the host must provide the additions of the home's prologs. */
  additions: flag,
  /** [PLATFORM-6] For the home's scheduler only. */
  node_selectors: optional(list(nodeSelectorShape, { min: 1, max: selectorsMax })),
  /** 1: the job's needs exceed the limits of these fields, so it runs only at its home. */
  oversized: flag,
})
export type Platform = Shaped<typeof platformShape>

/** A platform whose lists may be empty, have duplicates, and exceed their limits. */
export type StatedPlatform = { readonly [Key in keyof Platform]?: Platform[Key] | undefined }

/** What a job's scripts need from a site. */
export type Software = Pick<Platform, 'modules' | 'cvmfs'>

/** The programs of a distribution that sites look for. Others are not checked. */
export const systemPrograms: readonly string[] = (
  'R Rscript python python2 python3 julia java perl ruby node octave gcc g++ gfortran make cmake ' +
  'mpirun mpiexec mpicc git curl wget lua tclsh lmod modulecmd'
).split(' ')

export function datasetWord({ name, version }: Record<'name' | 'version', string>): string {
  return `${name}@${version}`
}

/**
 * Returns undefined if the job needs nothing. No need is ever dropped: past a limit, the platform has
 * only what the home needs, and the mark that keeps the job there.
 */
export function platformFrom(stated: StatedPlatform): Platform | undefined {
  const all = withoutEmpty(stated)
  if (Object.keys(all).length === 0) return undefined
  if (shaped(platformShape, unshape(all)).ok) return all
  const { cpu_features, own_gpu, node_selectors } = stated
  return withoutEmpty({ cpu_features, own_gpu, node_selectors, oversized: 1 })
}

function withoutEmpty(stated: StatedPlatform): Platform {
  return Object.fromEntries(
    Object.entries(stated)
      .map(([key, value]) => [key, Array.isArray(value) ? distinct(value) : value] as const)
      .filter(([, value]) => (Array.isArray(value) ? value.length > 0 : !!value)),
  )
}

function distinct(values: readonly unknown[]): unknown[] {
  return [...new Map(values.map((value) => [JSON.stringify(value), value])).values()]
}
