// [SOFT-1] Defines how a job states that it runs its home's software, and which modules are licensed.

import { integer, list, record, type Shaped } from '../../../base/shape.ts'
import type { Layer, Roots } from '../roots.ts'

/** `modules`: the job has its home's modules. `system`: it also has the system layer. */
export type HomeSoftware = 'modules' | 'system'

/** The layer at this path has `usr` and `etc` of the home's compute nodes. */
export const systemLayerPath = '/.gridnode-system'
/** The stand-in for a modulefile that is not sent looks up its own path below this directory. */
export const withheldDirectory = '/.gridnode-withheld'

/** A task looks up the name of a module that does not load below this directory. */
export const unloadedDirectory = '/.gridnode-unloaded'

export const siteLayersShape = record({
  /** In `roots.layers`. */
  positions: list(integer({ min: 0, max: 65_535 }), { max: 65_536 }),
  /** The size of their archives. */
  bytes: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
})

export interface LayeredJob {
  readonly site_layers?: Shaped<typeof siteLayersShape>
  readonly roots?: Roots
}

/** Returns the part of a job's inputs that is not its home's software. */
export function ownInputBytes(job: LayeredJob, inputsBytes: number): number {
  return Math.max(0, inputsBytes - siteBytesOf(job))
}

export function siteBytesOf({ site_layers: layers }: LayeredJob): number {
  return layers?.bytes ?? 0
}

export function siteLayersOf({ site_layers: layers, roots }: LayeredJob): Layer[] {
  return roots?.layers.filter((_, at) => layers?.positions.includes(at)) ?? []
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
