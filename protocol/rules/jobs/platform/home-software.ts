// [SOFT-1] Defines how a job states that it runs its home's software, and which modules are licensed.

import { siteBytesVariable, siteLayersVariable } from '../carried-fields.ts'
import type { Layer, Roots } from '../roots.ts'

/** `modules`: the job has its home's modules. `system`: it also has the system layer. */
export type HomeSoftware = 'modules' | 'system'

/** The layer at this path has `usr` and `etc` of the home's compute nodes. */
export const systemLayerPath = '/.gridnode-system'
/** The stand-in for a modulefile that is not sent looks up its own path below this directory. */
export const withheldDirectory = '/.gridnode-withheld'

/** A task looks up the name of a module that does not load below this directory. */
export const unloadedDirectory = '/.gridnode-unloaded'

export interface LayeredJob {
  readonly environment?: readonly { readonly name: string; readonly value: string }[]
  readonly roots?: Roots
}

/** Returns the part of a job's inputs that is not its home's software. */
export function ownInputBytes(job: LayeredJob, inputsBytes: number): number {
  return Math.max(0, inputsBytes - siteBytesOf(job))
}

export function siteBytesOf({ environment = [] }: LayeredJob): number {
  const value = environment.find(({ name }) => name === siteBytesVariable)?.value ?? ''
  return /^\d{1,15}$/.test(value) ? Number(value) : 0
}

export function siteLayersOf({ environment = [], roots }: LayeredJob): Layer[] {
  const positions = environment.find(({ name }) => name === siteLayersVariable)?.value.split(',')
  return roots?.layers.filter((_, at) => positions?.includes(String(at))) ?? []
}

/**
 * Returns the entry of `data.licensed_modules` that a module's name or a path contains. Case is
 * ignored, and `vasp` also matches `VASP/6.4`, `vasp6` and Spack's `vasp-6.4-k3vq7xw`.
 */
export function licenseOf(nameOrPath: string, licensed: readonly string[]): string | undefined {
  return licensed.find((entry) => {
    const parts = entry.split('*').map((one) => one.replaceAll(/\W/g, '\\$&'))
    const name = parts.join('[^/]*').replaceAll('\\/', '[/-]')
    return new RegExp(`(^|/)\\.?${name}(?![a-z])`, 'i').test(nameOrPath)
  })
}

/** Returns the variables on which a quote depends. */
export function siteVariablesOf({ environment = [] }: LayeredJob) {
  return environment.filter(({ name }) => name === siteLayersVariable || name === siteBytesVariable)
}
