// Observes and controls users' own jobs in OpenPBS and PBS Pro, and provides what Torque shares.

import { formatRanges, rangesOf, subtractRanges } from '../../../protocol/base/ranges.ts'
import { pbsMib, readPbsTime } from '../../../protocol/scripts/options/quantities.ts'
import type { BatchRow } from '../batch/dialect.ts'
import { failed, unreadable } from '../batch/shell.ts'
import {
  isOver,
  parseId,
  parseIndexes,
  parsePbsJson,
  pbsRows,
  resourceAt,
  textAt,
  type PbsJob,
} from '../pbs/output.ts'
import {
  cancelPlaceholders,
  listedRow,
  secondsOf,
  type ListedRow,
  type NativeCommand,
  type NativeDialect,
  type NativeName,
  type NativeShell,
  type TaskRequest,
} from './native-dialect.ts'

export const pbsNative: NativeDialect = {
  environment: { LC_ALL: 'C', TZ: 'UTC' },
  list: async (shell, jobs, signal) => pbsListed(await status(shell, ['-t'], jobs, signal)),
  async history(shell, jobs, signal) {
    const all = await status(shell, ['-x', '-t'], jobs, signal)
    return [...pbsListed(all), ...all.flatMap(deletedSubjob)]
  },
  async control(shell, command, signal) {
    const { id, tasks, verb } = command
    const run = (operand: string): Promise<string | undefined> =>
      errorOf(shell, [...programOf(command), operand], signal)
    if (!tasks) return run(String(id))
    if (verb === 'hold' || verb === 'release') {
      const [array] = await status(shell, [], [command], signal)
      const pending = array && parseIndexes(textAt(array.attributes, remainingName) ?? '-')
      const others = subtractRanges(rangesOf(pending ?? []), tasks)
      return others.length > 0 ? `PBS can ${verb} only an entire array` : run(`${id}[]`)
    }
    // Given several ranges of one array, the server handles only some and reports success.
    let first: string | undefined
    for (const range of tasks) {
      const error = await run(`${id}[${formatRanges([range])}]`)
      first ??= error
    }
    return first
  },
  async settings(shell, job, signal) {
    const names = ['walltime', 'select', 'ncpus', 'mem']
    return (await status(shell, [], [job], signal))
      .filter(({ attributes }) => /^[QBW]$/.test(textAt(attributes, 'job_state') ?? ''))
      .map(({ attributes }) =>
        names.map((name) => resourceAt(attributes, 'Resource_List', name)).join('|'),
      )
  },
  requests: {
    dialect: 'pbs',
    read: async (shell, job, signal) =>
      (await status(shell, [], [job], signal)).map(({ attributes }) =>
        pbsRequest(textAt(attributes, 'job_state'), (name) =>
          resourceAt(attributes, 'Resource_List', name),
        ),
      ),
  },
  settle: cancelPlaceholders,
}

/** `ncpus` and `mem` are sums over all chunks. Only Torque has `procs` and `pmem`. */
export function pbsRequest(
  state: string | undefined,
  resource: (name: string) => string | undefined,
): TaskRequest {
  const mib = (name: string): number => {
    const read = pbsMib(resource(name) ?? '')
    return read.ok ? read.value : 0
  }
  const inNodes = (resource('nodes') ?? '')
    .split('+')
    .map(
      (part) =>
        Number(/^\d+(?=:|$)/.exec(part)?.[0] ?? 1) * Number(/:ppn=(\d+)/.exec(part)?.[1] ?? 1),
    )
    .reduce((sum, cores) => sum + cores)
  return {
    isPending: /^[QHW]$/.test(state ?? ''),
    walltimeSeconds: secondsOf(readPbsTime(resource('walltime') ?? '', true)),
    cores: Math.max(inNodes, Number(resource('ncpus')) || 0, Number(resource('procs')) || 0),
    memoryMib: { job: mib('mem'), core: mib('pmem') },
  }
}

export const remainingName = 'array_indices_remaining'
/** The start time of a placeholder, or of a paused array, is in this year. */
export const deferredYear = '2068'

export async function status(
  shell: NativeShell,
  options: readonly string[],
  jobs: readonly Pick<NativeName, 'id'>[],
  signal: AbortSignal,
): Promise<PbsJob[]> {
  // The ID of an array is valid only with its brackets, and that of another job only without.
  const ids = jobs.flatMap(({ id }) => [String(id), `${id}[]`])
  const argv = ['qstat', ...options, '-E', '-f', '-F', 'json', ...ids]
  const result = await shell.run({ argv }, signal)
  // Unless query_other_jobs is set, the server hides other users' jobs.
  const errors = result.stderr.replaceAll(/^.*(unauthorized|not configured to maintain).*$/gim, '')
  const isAnswer = result.stderr !== '' && (errors.trim() === '' || isOver(errors))
  if (result.code !== 0 && !isAnswer) throw failed('qstat', result)
  const found = isAnswer && result.stdout.trim() === '' ? [] : parsePbsJson(result.stdout, 'Jobs')
  if (!found) throw unreadable('qstat', result.stdout)
  return found
}

export function pbsListed(jobs: readonly PbsJob[]): ListedRow[] {
  return jobs.flatMap((job) => {
    const attribute = (name: string): string => textAt(job.attributes, name) ?? ''
    const rows = pbsRows([job], () => ownerOf(attribute('Job_Owner')))
    if (!rows) throw unreadable('qstat', `${job.id} ${attribute('job_state')}`)
    return rows.map((row) => pbsRow(row, attribute))
  })
}

/** With job history, only a subjob that was deleted has no record of its own. */
function deletedSubjob({ id, attributes }: PbsJob): ListedRow[] {
  const { number, index } = parseId(id) ?? {}
  const isEnded = /^[XF]$/.test(textAt(attributes, 'job_state') ?? '')
  if (!Number.isSafeInteger(index) || !isEnded || attributes.has('run_count')) return []
  const user = ownerOf(textAt(attributes, 'Job_Owner') ?? '')
  return [{ id: Number(number), user, row: { tasks: String(index), state: 'cancelled' } }]
}

export function ownerOf(jobOwner: string): string {
  return jobOwner.split('@', 1)[0]!
}

export function pbsRow(row: BatchRow, attribute: (name: string) => string): ListedRow {
  // The server itself holds a job for a dependency, or for the limit of its array.
  if (row.phase === 'held' && !/[uo]/.test(attribute('Hold_Types'))) {
    const reason = attribute('depend').includes('after') ? 'Dependency' : row.reason
    return listedRow({ ...row, phase: 'queued', reason }, 0, 'blocked')
  }
  // A job whose dependency has failed is deleted, and has no exit status.
  if (row.phase === 'exited' && row.exitCode === undefined) {
    return listedRow({ ...row, phase: 'cancelled' }, 0)
  }
  // [NATIVE-16] The tasks of a paused array may still leave.
  if (row.phase === 'queued' && row.positions && attribute('Execution_Time').endsWith(deferredYear))
    return listedRow({ ...row, reason: 'paused here while tasks run at other sites' }, 0, 'ready')
  if (attribute('job_state') === 'W') return listedRow(row, 0, 'blocked')
  return listedRow(row, 0, row.reason === '' ? 'new' : 'ready')
}

/** The server records `afterok:12` of job 13 as `beforeok:13` of job 12. */
export function dependentIn(depend: string): string | undefined {
  return /(?:before[a-z]*|runone):(\d+)/.exec(depend)?.[1]
}

export function programOf({ verb, signal }: NativeCommand): string[] {
  return {
    cancel: ['qdel'],
    hold: ['qhold', '-h', 'u'],
    release: ['qrls', '-h', 'u'],
    requeue: ['qrerun'],
    suspend: ['qsig', '-s', 'suspend'],
    resume: ['qsig', '-s', 'resume'],
    signal: ['qsig', '-s', signal],
  }[verb]
}

/** PBSE_UNKJOBID, truncated to 8 bits. Torque's qhold and qrls report it without a message. */
const unknownJobCode = 15_001 & 255

export async function errorOf(
  shell: NativeShell,
  argv: readonly string[],
  signal: AbortSignal,
): Promise<string | undefined> {
  const result = await shell.run({ argv }, signal)
  if (result.code === 0 || result.code === unknownJobCode || isOver(result.stderr)) return undefined
  const failure = failed(argv[0]!, result)
  if (failure.code === 'unreachable') throw failure
  return failure.message
}
