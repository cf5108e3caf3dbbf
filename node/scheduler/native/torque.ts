// Observes and controls users' own Torque jobs. Finished jobs are listed for keep_completed, and
// there is no other record of them.

import {
  formatRanges,
  rangesValues,
  subtractRanges,
  type Ranges,
} from '../../../protocol/base/ranges.ts'
import { isPendingRow } from '../../../protocol/rules/jobs/native/native-job.ts'
import { unreadable } from '../batch/shell.ts'
import { parseData, torqueRow, valueAt } from '../pbs/torque-output.ts'
import {
  cancelPlaceholders,
  type ListedRow,
  type NativeDialect,
  type NativeName,
  type NativeShell,
} from './native-dialect.ts'
import { dependentIn, errorOf, ownerOf, pbsRequest, pbsRow, programOf } from './pbs.ts'

export const torqueNative: NativeDialect = {
  environment: { LC_ALL: 'C', TZ: 'UTC' },
  async list(shell, jobs, signal) {
    const wanted = new Set(jobs.map(({ id }) => id))
    const all = await status(shell, selectionOf(jobs), signal)
    const rows = torqueListed(all.filter((job) => wanted.has(numberOf(job))))
    const byId = Map.groupBy(rows, ({ id }) => id)
    const later = jobs.flatMap(({ id, user, tasks }): ListedRow[] => {
      const left = uncreated(tasks, byId.get(id) ?? [])
      return left === '' ? [] : [{ id, user, row: { tasks: left, state: 'blocked' } }]
    })
    return [...rows, ...later]
  },
  history: async () => [],
  async control(shell, command, signal) {
    const { id, tasks, verb } = command
    const program = programOf(command)
    if (!tasks) return errorOf(shell, [...program, String(id)], signal)
    if (verb !== 'cancel' && verb !== 'hold' && verb !== 'release') {
      const subjobs = [...rangesValues(tasks)].map((task) => `${id}[${task}]`)
      return errorOf(shell, [...program, ...subjobs], signal)
    }
    const listing = verb === 'release' ? [] : await status(shell, [], signal)
    const left = uncreated(tasks, torqueListed(listing.filter((job) => numberOf(job) === id)))
    const error = await errorOf(shell, [...program, '-t', formatRanges(tasks), `${id}[]`], signal)
    return error ?? (left === '' ? undefined : `Torque has not created the tasks ${left} yet`)
  },
  async settings(shell, job, signal) {
    const names = ['walltime', 'nodes', 'procs', 'mem', 'pmem']
    return (await status(shell, selectionOf([job]), signal))
      .filter((one) => numberOf(one) === job.id && valueAt(one, 'job_state') === 'Q')
      .map((one) =>
        names.map((name) => valueAt(valueAt(one, 'Resource_List') ?? '', name)).join('|'),
      )
  },
  requests: {
    dialect: 'torque',
    read: async (shell, job, signal) =>
      (await status(shell, selectionOf([job]), signal))
        .filter((one) => numberOf(one) === job.id)
        .map((one) =>
          pbsRequest(valueAt(one, 'job_state'), (name) =>
            valueAt(valueAt(one, 'Resource_List') ?? '', name),
          ),
        ),
  },
  async unsafeDependent(shell, job, signal) {
    const why = 'the scheduler would not learn the outcome from another site'
    // A dependency on an array is listed only in the job that waits.
    const parent = new RegExp(`:${job.id}(?!\\d)`)
    for (const one of await status(shell, selectionOf([job]), signal)) {
      const depend = valueAt(one, 'depend') ?? ''
      if (valueAt(one, 'job_state') === 'C') continue
      if (numberOf(one) !== job.id && parent.test(depend.replaceAll(/before[^,]*/g, ''))) {
        return { id: String(numberOf(one)), why }
      }
      const dependent = numberOf(one) === job.id ? dependentIn(depend) : undefined
      if (dependent !== undefined) return { id: dependent, why }
    }
    return undefined
  },
  settle: cancelPlaceholders,
}

/** Querying by ID would take one server request for each job, and -u accepts a single name. */
function selectionOf(jobs: readonly NativeName[]): string[] {
  const users = [...new Set(jobs.map(({ user }) => user))]
  return users.length === 1 ? ['-u', users[0]!] : []
}

async function status(
  shell: NativeShell,
  selection: readonly string[],
  signal: AbortSignal,
): Promise<string[]> {
  const text = await shell.output(['qstat', '-f', '-x', '-t', ...selection], signal)
  const jobs = parseData(text, 'Job')
  if (!jobs) throw unreadable('qstat', text)
  return jobs
}

function numberOf(job: string): number {
  return Number.parseInt(valueAt(job, 'Job_Id') ?? '')
}

export function torqueListed(jobs: readonly string[]): ListedRow[] {
  return jobs.flatMap((job) => {
    const attribute = (name: string): string => valueAt(job, name) ?? ''
    const row = torqueRow(job, ownerOf(attribute('Job_Owner')))
    if (!row) throw unreadable('qstat', job)
    return row === 'array' ? [] : pbsRow(row, attribute)
  })
}

/** The server creates only 300 pending subjobs of an array, in order, and no command sees the others. */
function uncreated(tasks: Ranges, listed: readonly ListedRow[]): string {
  if (!listed.some(({ row }) => row.tasks !== '' && isPendingRow(row))) return ''
  const last = listed.reduce((max, { row }) => Math.max(max, Number(row.tasks)), 0)
  return formatRanges(subtractRanges(tasks, [[0, last]]))
}
