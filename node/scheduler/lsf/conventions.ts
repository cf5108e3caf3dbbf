// [LSF-1] Finds out which product a cluster runs, and what a memory request means there.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { mebibyte } from '../../../protocol/base/units.ts'
import type { BatchShell } from '../batch/dialect.ts'
import { failure } from './job-queries.ts'

export interface Conventions {
  readonly product: 'ibm' | 'volclava' | 'openlava'
  /** Of `mem` in a resource requirement. Undefined if lsf.conf cannot be read. */
  readonly unitBytes: number | undefined
  /** Undefined if bparams does not show it. */
  readonly isPerTask: boolean | undefined
}

export async function readConventions(
  shell: Pick<BatchShell, 'run'>,
  env: Readonly<Record<string, string | undefined>>,
  signal: AbortSignal,
): Promise<Conventions> {
  const identity = await shell.run({ argv: ['lsid'] }, signal)
  if (identity.code !== 0) throw failure('lsid', identity)
  const version = identity.stdout
  if (/^openlava/im.test(version)) {
    return { product: 'openlava', unitBytes: mebibyte, isPerTask: undefined }
  }
  const product = /^volclava/im.test(version) ? 'volclava' : 'ibm'
  const path = join(env['LSF_ENVDIR'] || '/etc', 'lsf.conf')
  const text = await readFile(path, { encoding: 'latin1', signal }).catch(() => undefined)
  const units = text && [...text.matchAll(/^[ \t]*LSF_UNIT_FOR_LIMITS[ \t]*=[ \t"']*(\w)/gm)]
  const power = 'KMGTPE'.indexOf((units && units.at(-1)?.[1]?.toUpperCase()) || 'M') + 1
  // volclava reads KB, like any unit that it does not know, as MB.
  const used = product === 'volclava' ? Math.max(2, power) : power
  const argv = ['bparams', product === 'ibm' ? '-a' : '-l']
  const { stdout: parameters } = await shell.run({ argv }, signal)
  // Before version 9.1.3, the parameter ended in _SLOT.
  const values = [...parameters.matchAll(/\bRESOURCE_RESERVE_PER_(?:TASK|SLOT) *= *(\w?)/g)]
  return {
    product,
    unitBytes: text === undefined || used === 0 ? undefined : 1_024 ** used,
    isPerTask: values.length === 0 ? undefined : values.some(([, one]) => /y/i.test(one!)),
  }
}

/** Formats an amount for `rusage`. Only IBM's product accepts a unit. */
export function reservedMemory(
  mib: number,
  { product, unitBytes = mebibyte }: Conventions,
): string {
  if (product === 'ibm') return `${mib}MB`
  return String(mib / megabytesIn(unitBytes))
}

/** Returns the unit of `mem` in the requirement that bjobs shows. volclava converts it to MB. */
export function recordedUnitBytes({ product, unitBytes }: Conventions): number | undefined {
  return product === 'ibm' ? unitBytes : unitBytes && Math.floor(unitBytes / megabytesIn(unitBytes))
}

/** In a resource requirement, volclava's GB has 1000 MB. */
function megabytesIn(unitBytes: number): number {
  return 1_000 ** (Math.log2(unitBytes / mebibyte) / 10)
}

/** Formats the integer for `-M`, rounded up. */
export function memoryLimit(mib: number, { product, unitBytes = mebibyte }: Conventions): string {
  if (product === 'ibm') return `${mib}MB`
  return String(Math.ceil((mib * mebibyte) / (product === 'openlava' ? 1_024 : unitBytes)))
}
