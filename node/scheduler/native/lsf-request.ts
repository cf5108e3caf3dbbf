// [NATIVE-15] Interprets LSF's record of a job's request. Its memory has no unit unless the user gave
// one: LSF_UNIT_FOR_LIMITS and RESOURCE_RESERVE_PER_TASK decide what it means.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { lsfMib, readLsfTime, readPbsTime } from '../../../protocol/scripts/options/quantities.ts'
import { secondsOf, type NativeShell, type TaskRequest } from './native-dialect.ts'

export const requestFields = 'jobid stat runtimelimit memlimit combined_resreq min_req_proc'

interface Conventions {
  /** Undefined if lsf.conf cannot be read. */
  readonly unitBytes: number | undefined
  /** Undefined if bparams does not show it. */
  readonly isPerTask: boolean | undefined
}

export async function lsfConventions(
  shell: NativeShell,
  env: Readonly<Record<string, string | undefined>>,
  signal: AbortSignal,
): Promise<Conventions> {
  const path = join(env['LSF_ENVDIR'] || '/etc', 'lsf.conf')
  const text = await readFile(path, { encoding: 'latin1', signal }).catch(() => undefined)
  const units = text && [...text.matchAll(/^[ \t]*LSF_UNIT_FOR_LIMITS[ \t]*=[ \t"']*(\w)/gm)]
  const power = 'KMGT'.indexOf((units && units.at(-1)?.[1]?.toUpperCase()) || 'M') + 1
  const parameters = await shell.output(['bparams', '-a'], signal)
  // Before version 9.1.3, the parameter ended in _SLOT.
  const values = [...parameters.matchAll(/\bRESOURCE_RESERVE_PER_(?:TASK|SLOT) *= *(\w?)/g)]
  return {
    unitBytes: text === undefined || power === 0 ? undefined : 1_024 ** power,
    isPerTask: values.length === 0 ? undefined : values.some(([, one]) => /y/i.test(one!)),
  }
}

export function lsfRequestOf(
  record: Readonly<Record<string, string | undefined>>,
  { unitBytes, isPerTask }: Conventions,
): TaskRequest {
  const field = (name: string): string => record[name]?.trim().replace(/^-$/, '') ?? ''
  const cores = Number.parseInt(field('MIN_REQ_PROC')) || 1
  const request = {
    isPending: /^(PEND|PSUSP)$/.test(field('STAT')),
    walltimeSeconds: runLimitOf(field('RUNTIMELIMIT')),
    cores,
  }
  const unknown = (whyMemoryUnknown: string): TaskRequest => ({
    ...request,
    memoryMib: {},
    whyMemoryUnknown,
  })
  const [limit, requirement] = [limitOf(field('MEMLIMIT'), unitBytes), field('COMBINED_RESREQ')]
  if (limit === undefined) return unknown(`bjobs shows the limit ${field('MEMLIMIT')}`)
  if (requirement === '') return unknown('bjobs does not show its resource requirement')
  const sections = (name: string): string =>
    requirement.match(new RegExp(`${name}\\[[^\\]]*\\]`, 'g'))?.join('') ?? ''
  const reserved = [...sections('rusage').matchAll(/\bmem *= *([^:,/|\]]+)(?:\/(\w+))?/g)]
  const free = [...sections('select').matchAll(/\b(?:max)?mem *[>=]=? *([\d.]+[A-Za-z]*)/g)]
  const memoryMib = { node: limit, job: 0 }
  for (const [, amount = '', given] of reserved.length > 0 ? reserved : free) {
    if (Number(amount) === 0) continue
    if (unitBytes === undefined && !/[a-z]/i.test(amount))
      return unknown('cannot read LSF_UNIT_FOR_LIMITS in lsf.conf')
    const mib = lsfMib(amount, unitBytes ?? 0)
    if (!mib.ok) return unknown(`bjobs shows mem=${amount}`)
    const isImplied = given === undefined && reserved.length > 0 && cores > 1
    if (isImplied && isPerTask === undefined)
      return unknown('bparams does not show RESOURCE_RESERVE_PER_TASK')
    const scope = isImplied && isPerTask ? 'task' : given
    const key = scope === 'task' || scope === 'job' ? 'job' : 'node'
    memoryMib[key] = Math.max(memoryMib[key], mib.value * (scope === 'task' ? cores : 1))
  }
  return { ...request, memoryMib }
}

/** Parses minutes such as `10.0/host`, or `00:10:00` with LSB_HMS_TIME_FORMAT. */
function runLimitOf(text: string): number | undefined {
  const [value = ''] = text.split('/')
  if (value.includes(':')) return secondsOf(readPbsTime(value, false))
  return secondsOf(readLsfTime(String(Math.ceil(Number.parseFloat(value)))))
}

/** Parses `1000 M` or `3.9 Gbytes`. A fraction has been rounded, so its last digit is raised. */
function limitOf(text: string, unitBytes: number | undefined): number | undefined {
  if (text === '') return 0
  const [, number, fraction = '', unit = ''] =
    /^(\d+(?:\.(\d+))?) *([KMGT]?)(?:B|bytes)?$/i.exec(text) ?? []
  // Without LSF_UNIT_FOR_LIMITS, a limit is in KB. Taking it for MB can only keep the job at home.
  if (number === undefined || (unit === '' && unitBytes === undefined)) return undefined
  const step = Number(fraction) > 0 ? 10 ** -fraction.length : 0
  const mib = lsfMib((Number(number) + step).toFixed(3) + unit, unitBytes ?? 0)
  return mib.ok ? mib.value : undefined
}
