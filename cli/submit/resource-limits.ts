// Reads the submitter's resource limits for `sbatch --propagate` and its default.

import { readFileSync } from 'node:fs'
import {
  limitNames,
  type LimitName,
  type ResourceLimit,
} from '../../protocol/rules/jobs/process-settings.ts'
import { withFacts, type JobOptions } from '../../protocol/scripts/options/job-options.ts'
import { callersOpenFiles } from '../base/terminal.ts'
import { attempt } from './local-paths.ts'

/** The rows of /proc/PID/limits. */
const limitRows: Readonly<Record<LimitName, string>> = {
  AS: 'address space',
  CORE: 'core file size',
  CPU: 'cpu time',
  DATA: 'data size',
  FSIZE: 'file size',
  MEMLOCK: 'locked memory',
  NOFILE: 'open files',
  NPROC: 'processes',
  RSS: 'resident set',
  STACK: 'stack size',
}
const usualLimits: readonly LimitName[] = ['CORE', 'NOFILE', 'STACK']
/** A higher limit on open files is a system's default, not the need of a program. */
const openFilesNeededMax = 65_536

/** Adds the limits that a script's `--propagate` directive selects. */
export function withPropagatedLimits(options: JobOptions): JobOptions {
  if (options.propagate === undefined) return options
  return withFacts(options, { process: { limits: propagatedLimits(options.propagate) } })
}

/**
 * Returns the soft limits for the task. Without --propagate, a restriction that the login node
 * imposes is left out, because it would end the job at a site whose administrator never chose it.
 */
export function propagatedLimits(option: string | undefined): ResourceLimit[] {
  const requested = option?.split(',')
  // Node raises its own limit on open files when it starts.
  const [own, parent] = [limitsText('self'), limitsText(process.ppid)]
  return limitNames.flatMap((name) => {
    const row = new RegExp(`^Max ${limitRows[name]} +(\\w+) +(\\w+)`, 'm')
    const [, soft, hard] = row.exec(name === 'NOFILE' ? parent : own) ?? []
    const value = name === 'NOFILE' ? (callersOpenFiles ?? soft) : soft
    if (value === undefined) return []
    if (requested) {
      return requested.includes(name) || requested.includes('ALL') ? { name, value, quiet: 0 } : []
    }
    const quiet = Number(isDispensable(name, value))
    const isChosen = value !== hard && name !== 'NPROC' && name !== 'MEMLOCK'
    return isChosen || usualLimits.includes(name) ? { name, value, quiet } : []
  })
}

/** Reads the limits that sbatch has recorded. `U` marks those of --propagate. */
export function limitsFromSlurm(
  env: Readonly<Record<string, string | undefined>>,
): ResourceLimit[] {
  return limitNames.flatMap((name) => {
    const [, mark, digits] = /^(U?)(\d{1,20})$/.exec(env[`SLURM_RLIMIT_${name}`] ?? '') ?? []
    if (digits === undefined || (mark === '' && !usualLimits.includes(name))) return []
    const value = Number(digits) >= 2 ** 63 ? 'unlimited' : digits
    return { name, value, quiet: Number(mark === '' && isDispensable(name, value)) }
  })
}

function isDispensable(name: LimitName, value: string): boolean {
  return name === 'CORE' || (name === 'NOFILE' && Number(value) > openFilesNeededMax)
}

/** Returns '' on a system without /proc. */
function limitsText(pid: number | 'self'): string {
  return attempt(() => readFileSync(`/proc/${pid}/limits`, 'utf8')) ?? ''
}
