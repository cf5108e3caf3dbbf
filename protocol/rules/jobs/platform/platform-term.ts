// Encodes what a job needs from a site's platform as a term of its requirement [PLATFORM-1]:
// `"platform: libc=2.28 module=gcc/9" != ""`. As an expression the term is always true, so released
// homes and hosts accept the job. A home of this version extracts the term and checks it.

import { withTerm } from '../gpu-model.ts'
import type { HomeSoftware } from './home-software.ts'
import { selectorOf, selectorWord, type NodeSelector } from './node-selectors.ts'

/** The fields of `JobOptions` from which the term is created. */
export interface PlatformOptions {
  readonly platform?: PlatformOption
  /** `a|b` accepts either feature. */
  readonly cpuFeatures?: readonly string[]
  readonly nodeSelection?: readonly SelectionOption[]
  /** The queue in which the job waits in its home's scheduler. */
  readonly homeQueue?: string | undefined
  /** [FACT-5] What its selection means for other sites. */
  readonly homeNodes?: Pick<Platform, 'homeCpu' | 'homeGpus' | 'ownGpu'>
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
interface PlatformOption extends Pick<
  Platform,
  'software' | 'stack' | 'homeCpu' | 'hasFileLayers' | 'datasets'
> {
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

export interface Platform {
  readonly arch?: string | undefined
  /** The lowest version of glibc. */
  readonly libc?: string | undefined
  /** As sites publish it, such as `rhel-8`. */
  readonly distribution?: string | undefined
  /** The owner has requested these, so they apply to the home too. `a|b` accepts either. */
  readonly cpuFeatures: readonly string[]
  readonly programs: readonly string[]
  /** The modules that the job's scripts load, in order. */
  readonly modules: readonly string[]
  /** The CVMFS repositories that the job's scripts name. */
  readonly cvmfs?: readonly string[]
  /** The modules that were loaded in the submitting shell, in order. */
  readonly shellModules: readonly string[]
  /** [PLATFORM-9] A module matches only the module of exactly that name. */
  readonly hasFullNames?: true
  /** [SOFT-1] The job has this software of its home, and needs a host that can run it. */
  readonly software?: HomeSoftware | undefined
  /** [ROOT-7] A layer has files beside its archive. */
  readonly hasFileLayers?: true | undefined
  /** [ROOT-8] The `datasetWord` of each layer that is a data set. */
  readonly datasets?: readonly string[] | undefined
  /** The host must declare this `platform.stack`. */
  readonly stack?: string | undefined
  /** The CPU features of the nodes on which the job would run at its home. Only other sites need them. */
  readonly homeCpu?: readonly string[] | undefined
  /** [FACT-6] Other sites need one of these GPUs, as `gpuTypeWord` formats them. */
  readonly homeGpus?: readonly string[] | undefined
  /** The GPU type for the home's scheduler, if the requirement has no model. */
  readonly ownGpu?: string | undefined
  /** [FACT-3] The host must provide the additions of the home's prologs. */
  readonly needsAdditions?: true | undefined
  /** For the home's scheduler only. */
  readonly nodeSelectors?: readonly NodeSelector[]
}

/** What a job's scripts need from a site. */
export type Software = Pick<Platform, 'modules' | 'cvmfs'>

/** The programs of a distribution that sites look for. Others are not checked. */
export const systemPrograms: readonly string[] = (
  'R Rscript python python2 python3 julia java perl ruby node octave gcc g++ gfortran make cmake ' +
  'mpirun mpiexec mpicc git curl wget lua tclsh lmod modulecmd'
).split(' ')

/** Leaves space in a requirement for the GPU model, which must be the last term. */
const lengthMax = 3_900
const wordPattern = /^[\w+.@/|:~,-]{1,200}$/
const termPattern = /"platform: ([^"\\]*)" != ""/

export function datasetWord({ name, version }: Record<'name' | 'version', string>): string {
  return `${name}@${version}`
}

export function isPlatformWord(word: string): boolean {
  return wordPattern.test(word)
}

/**
 * Appends the term, unless the job needs nothing. To stay within the size limit, it omits the first
 * modules of the shell, which are usually dependencies of the later ones, then the last modules of
 * the scripts.
 */
export function withPlatform(
  requirement: string | undefined,
  platform: Platform,
): string | undefined {
  // A job that is resubmitted keeps its term.
  if (termPattern.test(requirement ?? '')) return requirement
  const words = (key: string, values: readonly (string | undefined)[]): string[] =>
    [...new Set(values)].flatMap((value) =>
      value && isPlatformWord(value) ? `${key}=${value}` : [],
    )
  const hasModules = platform.modules.length + platform.shellModules.length > 0
  const first = [
    ...new Set(platform.nodeSelectors?.map((one) => `nodes=${selectorWord(one)}`)),
    ...words('software', [platform.software]),
    ...words('layers', [platform.hasFileLayers && 'files']),
    ...words('dataset', platform.datasets ?? []),
    ...words('additions', [platform.needsAdditions && '1']),
    ...words('home_gpu', platform.homeGpus ?? []),
    ...words('own_gpu', [platform.ownGpu]),
    ...words('stack', [platform.stack]),
    ...words('home_cpu', platform.homeCpu ?? []),
    ...words('arch', [platform.arch]),
    ...words('libc', [platform.libc]),
    ...words('distribution', [platform.distribution]),
    ...words('cpu', platform.cpuFeatures),
    ...words('program', platform.programs),
    ...words('cvmfs', platform.cvmfs ?? []),
    ...words('names', [hasModules && platform.hasFullNames ? 'full' : undefined]),
    ...words('module', platform.modules),
  ]
  const shell = words('loaded', platform.shellModules)
  while (first.length + shell.length > 0) {
    const term = `"platform: ${[...first, ...shell].join(' ')}" != ""`
    const text = withTerm(requirement, term)
    if (text.length <= lengthMax) return text
    if (shell.shift() === undefined) first.pop()
  }
  return requirement
}

/** Returns undefined if the requirement has no term. Keys of later versions are ignored. */
export function platformOf(requirement: string): Platform | undefined {
  const words = termPattern.exec(requirement)?.[1]?.split(' ')
  if (!words) return undefined
  const values = (key: string): string[] =>
    words.flatMap((word) => (word.startsWith(`${key}=`) ? word.slice(key.length + 1) : []))
  const [[software], [stack]] = [values('software'), values('stack')]
  const nodeSelectors = values('nodes').flatMap((word) => selectorOf(word) ?? [])
  return {
    ...(nodeSelectors.length > 0 && { nodeSelectors }),
    ...(values('cvmfs').length > 0 && { cvmfs: values('cvmfs') }),
    ...(values('names')[0] === 'full' && { hasFullNames: true }),
    ...(software && { software: software === 'modules' ? software : 'system' }),
    ...(values('layers').length > 0 && { hasFileLayers: true }),
    ...(values('dataset').length > 0 && { datasets: values('dataset') }),
    ...(values('additions').length > 0 && { needsAdditions: true }),
    ...(values('home_gpu').length > 0 && {
      homeGpus: values('home_gpu'),
      ownGpu: values('own_gpu')[0],
    }),
    ...(stack && { stack }),
    ...(values('home_cpu').length > 0 && { homeCpu: values('home_cpu') }),
    arch: values('arch')[0],
    libc: values('libc')[0],
    distribution: values('distribution')[0],
    cpuFeatures: values('cpu'),
    programs: values('program'),
    modules: values('module'),
    shellModules: values('loaded'),
  }
}

/** Returns the rest of the requirement, for messages. */
export function withoutPlatform(requirement: string): string {
  const found = termPattern.exec(requirement)
  if (!found) return requirement
  const before = requirement.slice(0, found.index)
  const after = requirement.slice(found.index + found[0].length)
  if (before.startsWith('(') && before.endsWith(') && ')) return before.slice(1, -5) + after
  if (before === '(' && after.startsWith(') && ')) return after.slice(5)
  return before === '' && after === '' ? '' : requirement
}

/** Returns the requirement that the owner has altered, with the job's term unless it is empty. */
export function keepingPlatform(altered: string, signed: string): string {
  const platform = altered === '' ? undefined : platformOf(signed)
  if (!platform) return altered
  return withPlatform(altered, platform) ?? altered
}
