// Observes and controls users' own LSF jobs.

import { formatRanges } from '../../../protocol/base/ranges.ts'
import { clock } from '../../system/clock.ts'
import type { BatchRow } from '../batch/dialect.ts'
import { unreadable } from '../batch/shell.ts'
import { failure } from '../lsf/driver.ts'
import {
  accountingBlocks,
  accountingRow,
  isOver,
  isUnreachable,
  jobFields,
  jobRow,
  parseRecords,
  parseSeconds,
} from '../lsf/output.ts'
import { lsfConventions, lsfRequestOf, requestFields } from './lsf-request.ts'
import {
  cancelPlaceholders,
  listedRow,
  type ListedRow,
  type NativeDialect,
  type NativeShell,
} from './native-dialect.ts'

type Records = NonNullable<ReturnType<typeof parseRecords>>

/** Another site could not start the job either. */
const blockedReason = /dependency|specified start time|job array has reached/i

export const lsfNative: NativeDialect = {
  environment: { LC_ALL: 'C', TZ: 'UTC', LSB_NTRIES: '1' },
  async list(shell, jobs, signal) {
    const fields = `${jobFields} user start_time run_time`
    const selection = ['-a', '-u', 'all', ...jobs.map(({ id }) => String(id))]
    return lsfListed(await records(shell, fields, selection, signal), clock.now())
  },
  async history(shell, jobs, signal) {
    const argv = ['bacct', '-l', '-UF', '-u', 'all', ...jobs.map(({ id }) => String(id))]
    const result = await shell.run({ argv }, signal)
    return result.code === 0 ? lsfAccounted(result.stdout, clock.now()) : []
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
    if (result.code === 0 || isOver(result.stderr)) return undefined
    const error = failure(program[0]!, result)
    if (isUnreachable(result.stderr)) throw error
    return error.message
  },
  requests: {
    dialect: 'lsf',
    async read(shell, { id, env, text }, signal) {
      const all = await records(shell, requestFields, [String(id)], signal)
      const conventions = await lsfConventions(shell, env, signal)
      // Without -M, the limit is the queue's, which may be the memory of an entire node.
      const limit = /(^|\s)-M/.test(text) ? {} : { MEMLIMIT: '' }
      return all.map((record) => lsfRequestOf({ ...record, ...limit }, conventions))
    },
  },
  async dependentOf(shell, { id, user }, signal) {
    const all = await records(shell, 'jobid job_name dependency', ['-u', user], signal)
    const isOwn = (record: Records[number]): boolean =>
      Number.parseInt(record['JOBID'] ?? '') === id
    const name = all.find(isOwn)?.['JOB_NAME']?.replace(/\[.*/s, '') ?? ''
    const isDependent = (record: Records[number]): boolean =>
      !isOwn(record) && mayName(record['DEPENDENCY'] ?? '', { id, name })
    return all.find(isDependent)?.['JOBID']
  },
  settle: cancelPlaceholders,
}

async function records(
  shell: NativeShell,
  fields: string,
  selection: readonly string[],
  signal: AbortSignal,
): Promise<Records> {
  const result = await shell.run({ argv: ['bjobs', '-o', fields, '-json', ...selection] }, signal)
  // One unknown ID sets the exit code, and gets a record that has only an error.
  const found = parseRecords(result.stdout)
  if (found) return found.filter((record) => !('ERROR' in record))
  if (/no (matching |unfinished )?job found|is not found/i.test(result.stderr)) return []
  throw result.code === 0 ? unreadable('bjobs', result.stdout) : failure('bjobs', result)
}

export function lsfListed(all: Records, nowEpochMs: number): ListedRow[] {
  return all.map((record) => {
    const row = jobRow(record, record['USER'] ?? '')
    if (!row) throw unreadable('bjobs', JSON.stringify(record))
    const startEpochMs = timeOf(record['START_TIME'] ?? '', nowEpochMs)
    // The timestamps have no seconds, so only the run time is exact.
    const endEpochMs = startEpochMs && startEpochMs + parseSeconds(record['RUN_TIME'] ?? '')
    return listed({ ...row, startEpochMs, endEpochMs })
  })
}

/** Returns the newest record first. */
export function lsfAccounted(text: string, nowEpochMs: number): ListedRow[] {
  return accountingBlocks(text)
    .flatMap((block) => {
      const row = accountingRow(block, /, User <([^>]*)>/.exec(block)?.[1] ?? '')
      const at = (event: RegExp): number => timeOf(event.exec(block)?.[1] ?? '', nowEpochMs)
      const startEpochMs = at(/^\w{3} (.{14,20}): (?:\[\d+\] )?(?:dispatched|started) /im)
      const endEpochMs = at(/^\w{3} (.{14,20}): Completed </m)
      return row ? listed({ ...row, startEpochMs, endEpochMs }) : []
    })
    .toReversed()
}

function listed(row: BatchRow): ListedRow {
  if (row.phase === 'exited' && row.exitCode === undefined) {
    return listedRow({ ...row, phase: 'lost', reason: 'failed; LSF reports no exit code' }, 1)
  }
  const isNew = row.reason === '' || row.reason.startsWith('New job')
  return listedRow(row, 1, blockedReason.test(row.reason) ? 'blocked' : isNew ? 'new' : 'ready')
}

/** Parses `Nov 20 18:01`, with optional seconds and year, in UTC. Returns 0 for other input. */
function timeOf(text: string, nowEpochMs: number): number {
  const [, day, time, year] = /^(\w{3} +\d\d?) (\d\d:\d\d(?::\d\d)?)(?: (\d{4}))?/.exec(text) ?? []
  const thisYear = new Date(nowEpochMs).getUTCFullYear()
  const years = year === undefined ? [thisYear + 1, thisYear, thisYear - 1] : [year]
  const times = day === undefined ? [] : years.map((one) => Date.parse(`${day} ${one} ${time} UTC`))
  return times.find((one) => one > 0 && one < nowEpochMs + 86_400_000) ?? 0
}

/** Returns whether a dependency may select the job: by ID, by name, or by a name with `*`. */
export function mayName(
  expression: string,
  { id, name }: { readonly id: number; readonly name: string },
): boolean {
  const operands = expression.replaceAll(/\[[^\]]{0,64}\]/g, '').split(/[\s()"',&|!]+/)
  return operands.some((word) => {
    if (word === '') return false
    if (word.includes('*')) return word.split('*').every((part) => name.includes(part))
    return word === String(id) || name.split(/[\s()"',&|!]+/).includes(word)
  })
}
