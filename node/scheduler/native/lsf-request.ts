// [NATIVE-15] Interprets LSF's record of a job's request. Its memory has no unit unless the user gave
// one: LSF_UNIT_FOR_LIMITS and RESOURCE_RESERVE_PER_TASK decide what it means.

import { lsfMib, readLsfTime, readPbsTime } from '../../../protocol/scripts/options/quantities.ts'
import { recordedUnitBytes, type Conventions } from '../lsf/conventions.ts'
import type { LsfJob } from '../lsf/job-blocks.ts'
import { secondsOf, type TaskRequest } from './native-dialect.ts'

export function lsfRequestOf(
  { state, slots: cores, limits, requirement }: LsfJob,
  site: Conventions,
  hasOwnLimit: boolean,
): TaskRequest {
  const [unitBytes, isPerTask] = [recordedUnitBytes(site), site.isPerTask]
  const request = {
    isPending: /^(PEND|PSUSP)$/.test(state),
    walltimeSeconds: runLimitOf(limits.get('RUNLIMIT') ?? ''),
    cores,
  }
  const unknown = (whyMemoryUnknown: string): TaskRequest => ({
    ...request,
    memoryMib: {},
    whyMemoryUnknown,
  })
  const shown = (hasOwnLimit && limits.get('MEMLIMIT')) || ''
  const limit = limitOf(shown, unitBytes)
  if (limit === undefined) return unknown(`bjobs shows the limit ${shown}`)
  if (requirement === undefined) return unknown('bjobs does not show its resource requirement')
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

/** Parses minutes such as `10.0 min of host`, or `00:10:00` with LSB_HMS_TIME_FORMAT. */
function runLimitOf(text: string): number | undefined {
  const [value = ''] = text.split(' ')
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
