// Emulates `scontrol update job`: converts Slurm's settings to a change of a submitted job.

import { limits } from '../../../protocol/base/limits.ts'
import type { JobChange } from '../../../protocol/rules/jobs/request.ts'
import { readTime } from '../../../protocol/scripts/options/begin-time.ts'
import { readSlurmDependency } from '../../../protocol/scripts/options/dependency-syntax.ts'
import type { JobOptions, Read } from '../../../protocol/scripts/options/job-options.ts'
import { readSlurmTime } from '../../../protocol/scripts/options/quantities.ts'
import type { Context } from '../../base/command.ts'
import { resolveIds } from '../../batch/job-ids.ts'
import { findLines } from '../../batch/rows.ts'
import { beginEpochMs } from '../../submit/start-conditions.ts'
import { badUsage } from '../batch/getopt.ts'
import { sendToEachJob } from '../batch/job-requests.ts'

const settings = 'TimeLimit, JobName, Dependency, ArrayTaskThrottle, StartTime and Partition'

export async function updateJobs(
  context: Context,
  ids: readonly string[],
  words: readonly string[],
): Promise<number> {
  if (words.length === 0) throw badUsage('scontrol', 'No changes specified')
  let worst = 0
  for (const id of ids) {
    let change: JobChange = {}
    for (const word of words) change = { ...change, ...(await changeOf(context, id, word)) }
    const code = await sendToEachJob(context, [id], {
      verb: 'alter',
      params: { change },
      command: 'scontrol',
      unknownCode: 1,
      unknown: (text) => `Invalid job id specified for job ${text}`,
    })
    worst = Math.max(worst, code)
  }
  return worst
}

async function changeOf(context: Context, id: string, word: string): Promise<JobChange> {
  const [, key = '', operator = '', value = ''] = /^([a-z]+)([+-]?)=(.*)$/is.exec(word) ?? []
  const is = (name: string, lengthMin: number): boolean =>
    key.length >= lengthMin && name.startsWith(key.toLowerCase())
  const valueOf = (read: Read): JobOptions => {
    if (read.ok) return read.value
    throw badUsage('scontrol', `Invalid ${key} value: ${read.refusal.detail}`)
  }
  if (is('timelimit', 5)) {
    const [, sign = '', time = ''] = /^([+-]?)(.*)$/s.exec(operator + value)!
    const seconds = valueOf(readSlurmTime(time)).walltimeSeconds
    if (seconds === undefined) throw badUsage('scontrol', `Invalid ${key} value: ${value}`)
    if (sign === '') return { walltime_seconds: seconds }
    const [line] = (await findLines(context, { ids: [id], state: 'open' })).lines
    const changed = (line?.row.walltimeSeconds ?? 0) + (sign === '+' ? seconds : -seconds)
    if (line && changed <= 0) throw badUsage('scontrol', `${key} would not be positive`)
    return { walltime_seconds: changed }
  }
  if (is('jobname', 4) || is('name', 2)) return { name: value }
  if (is('partition', 2)) return { queue: value }
  if (is('starttime', 2)) {
    return {
      begin_ms: beginEpochMs(valueOf(readTime(value)).begin, context.terminal.nowEpochMs())!,
    }
  }
  if (is('arraytaskthrottle', 10)) {
    if (/^\d+$/.test(value)) return { tasks_at_once: Math.min(Number(value), limits.tasksPerJob) }
    throw badUsage('scontrol', `Invalid ${key} value: ${value}`)
  }
  if (is('dependency', 3)) {
    const isCleared = value === '' || value === '0'
    return dependencyChange(context, isCleared ? {} : valueOf(readSlurmDependency(value)))
  }
  throw badUsage(
    'scontrol',
    `cannot update '${word}'; gridnode supports ${settings}, and 'gridnode job alter' has more`,
  )
}

async function dependencyChange(context: Context, options: JobOptions): Promise<JobChange> {
  const list = options.dependencies?.list ?? []
  const named = await resolveIds(
    context,
    list.map(({ job }) => job),
  )
  const after = list.map(({ kind, job, delaySeconds }) => {
    const parent = named.get(job)
    if (kind !== 'singleton' && (!parent || parent.tasks)) {
      throw badUsage('scontrol', `Job dependency problem: ${job} is not a job of gridnode`)
    }
    return { kind, job: parent?.job ?? '', delay_seconds: delaySeconds }
  })
  return { after, after_any: options.dependencies?.any ? 1 : 0 }
}
