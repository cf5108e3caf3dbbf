// Observes and controls users' own LSF jobs.

import { formatRanges } from '../../../protocol/base/ranges.ts'
import { clock } from '../../system/clock.ts'
import { readConventions } from '../lsf/conventions.ts'
import { rowOf, type LsfJob } from '../lsf/job-blocks.ts'
import { failure, listJobs, pastJobs, withTerminations } from '../lsf/job-queries.ts'
import { isSettled, isUnreachable } from '../lsf/output.ts'
import { lsfRequestOf } from './lsf-request.ts'
import {
  cancelPlaceholders,
  listedRow,
  type ListedRow,
  type NativeDialect,
} from './native-dialect.ts'

/** Another site could not start the job either. */
const blockedReason = /dependency|specified start time|job array has reached/i
/** [NATIVE-10] volclava ignores a new job's dependency until its next check, by default for a minute. */
const uncheckedMsMax = 120_000

export const lsfNative: NativeDialect = {
  environment: { LC_ALL: 'C', TZ: 'UTC', LSB_NTRIES: '1' },
  async list(shell, jobs, signal) {
    const ids = jobs.map(({ id }) => String(id))
    const all = await listJobs(shell, ['-a', '-u', 'all', ...ids], signal)
    return lsfListed(await withTerminations(shell, all, signal), clock.now())
  },
  async history(shell, jobs, signal) {
    const ids = jobs.map(({ id }) => String(id))
    return lsfListed(await pastJobs(shell, ids, signal), clock.now()).toReversed()
  },
  async control(shell, { id, tasks, verb, signal: name }, signal) {
    const program = {
      cancel: ['bkill'],
      hold: ['bstop'],
      release: ['bresume'],
      requeue: ['brequeue'],
      suspend: ['bstop'],
      resume: ['bresume'],
      signal: ['bkill', '-s', name.replace(/^SIG/, '')],
    }[verb]
    const operand = tasks ? `${id}[${formatRanges(tasks)}]` : String(id)
    const result = await shell.run({ argv: [...program, operand] }, signal)
    if (result.code === 0 || isSettled(result.stderr)) return undefined
    const error = failure(program[0]!, result)
    if (isUnreachable(result.stderr)) throw error
    return error.message
  },
  requests: {
    dialect: 'lsf',
    async read(shell, { id, env, text }, signal) {
      const all = await listJobs(shell, [String(id)], signal)
      const conventions = await readConventions(shell, env, signal)
      // Without -M, the limit is the queue's, which may be the memory of an entire node.
      return all.map((job) => lsfRequestOf(job, conventions, /(^|\s)-M/.test(text)))
    },
  },
  settle: cancelPlaceholders,
}

export function lsfListed(jobs: readonly LsfJob[], nowEpochMs: number): ListedRow[] {
  return jobs.map((job) => {
    const row = rowOf(job, job.user, nowEpochMs)
    if (row.phase === 'exited' && row.exitCode === undefined) {
      return listedRow({ ...row, phase: 'lost', reason: 'failed; LSF reports no exit code' }, 1)
    }
    // After a change of the job, the reason is only that it awaits scheduling.
    const isUnchecked =
      nowEpochMs < job.submitEpochMs + uncheckedMsMax || /^$|schedul|requeue/i.test(row.reason)
    if (job.dependency !== '' && isUnchecked) return listedRow(row, 1, 'blocked')
    const isNew = row.reason === '' || row.reason.startsWith('New job')
    return listedRow(row, 1, blockedReason.test(row.reason) ? 'blocked' : isNew ? 'new' : 'ready')
  })
}

/** Returns whether a dependency may select the job: by ID, by name, or by a name with `*`. */
export function mayName(
  expression: string,
  { id, name }: { readonly id: number; readonly name: string },
): boolean {
  const operands = expression
    .replaceAll(/\[[^\]]{0,64}\]|,[\s\d<>=!*]{1,64}(?=\))/g, '')
    .split(/[\s()"',&|!]+/)
  return operands.some((word) => {
    if (word === '') return false
    if (word.includes('*')) return word.split('*').every((part) => name.includes(part))
    return word === String(id) || name.split(/[\s()"',&|!]+/).includes(word)
  })
}
