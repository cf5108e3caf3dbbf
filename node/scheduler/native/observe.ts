// [NATIVE-2] Reads the state of users' own jobs from the queue, and from the accounting for the tasks
// that the queue no longer has.

import { limits } from '../../../protocol/base/limits.ts'
import {
  formatRanges,
  parseRanges,
  rangesOf,
  rangesValues,
  subtractRanges,
  type Ranges,
} from '../../../protocol/base/ranges.ts'
import { isEndedRow, type NativeRow } from '../../../protocol/rules/jobs/native/native-job.ts'
import type { NativeKind } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { failureOf, requireSuccess } from '../batch/shell.ts'
import { refusalOf as gridEngineRefusal } from '../grid-engine/output.ts'
import { refusalOf as htcondorRefusal } from '../htcondor/output.ts'
import { refusalOf as lsfRefusal } from '../lsf/output.ts'
import { pbsRefusal } from '../pbs/output.ts'
import { run } from '../processes/exec.ts'
import { refusalOf as slurmRefusal } from '../slurm/output.ts'
import { gridEngineNative } from './grid-engine.ts'
import { htcondorNative } from './htcondor.ts'
import { lsfDependents } from './lsf-dependents.ts'
import { lsfNative } from './lsf.ts'
import type {
  ListedJob,
  ListedRow,
  NativeDialect,
  NativeName,
  NativeShell,
} from './native-dialect.ts'
import { pbsDependents } from './pbs-dependents.ts'
import { pbsPlaceholders } from './pbs-placeholders.ts'
import { pbsNative } from './pbs.ts'
import { withPositions } from './positions.ts'
import { slurmRequests } from './slurm-request.ts'
import { slurmNative } from './slurm.ts'
import { torqueNative } from './torque.ts'

export type { NativeDialect, NativeShell }

interface NativeScheduler {
  readonly dialect: NativeDialect
  /** Returns undefined unless an error of the submission command is a rejection. */
  refusalOf(message: string): unknown
}

const schedulers: Readonly<Record<NativeKind, NativeScheduler>> = {
  slurm: { dialect: { ...slurmNative, requests: slurmRequests }, refusalOf: slurmRefusal },
  'grid-engine': { dialect: gridEngineNative, refusalOf: gridEngineRefusal },
  pbs: { dialect: { ...pbsNative, ...pbsPlaceholders, ...pbsDependents }, refusalOf: pbsRefusal },
  torque: { dialect: torqueNative, refusalOf: pbsRefusal },
  lsf: { dialect: { ...lsfNative, ...lsfDependents }, refusalOf: lsfRefusal },
  htcondor: { dialect: htcondorNative, refusalOf: htcondorRefusal },
}

export function nativeDialectOf(scheduler: string): NativeDialect | undefined {
  if (!Object.hasOwn(schedulers, scheduler)) return undefined
  return withPositions(schedulers[scheduler as NativeKind].dialect)
}

/** Returns whether the error of a command leaves its outcome unknown. */
export function isUnanswered(message: string): boolean {
  return message === '' || failureOf(message) === 'unreachable'
}

/** Returns whether the error of a submission command shows that no job was created. */
export function isRejection(scheduler: NativeKind, message: string): boolean {
  return !isUnanswered(message) && schedulers[scheduler].refusalOf(message) !== undefined
}

/** Returns a shell for the owner's agent, which finds the commands itself. */
export function shellWith(options: {
  readonly environment: Readonly<Record<string, string>>
  readonly timeoutMs: number
  path(program: string): string
}): NativeShell {
  const { environment: env, timeoutMs } = options
  const shell: NativeShell = {
    run: async ({ argv: [program = '', ...args] }, signal) =>
      run([options.path(program), ...args], { env, timeoutMs, signal, input: '', cwd: '/' }),
    output: async (argv, signal) => requireSuccess(argv[0]!, await shell.run({ argv }, signal)),
  }
  return shell
}

export interface WatchedJob extends ListedJob {
  readonly submittedEpochMs: number
}

export interface Observed {
  readonly rows: readonly NativeRow[]
  /** The tasks without a row. */
  readonly missing: Ranges
}

/** Allows for the controller's clock and time zone, and for a late registration. */
const earlierMsMax = 2 * 86_400_000

/** Returns one result for each job, in the same order. */
export async function observeJobs(
  { dialect, shell }: { readonly dialect: NativeDialect; readonly shell: NativeShell },
  jobs: readonly WatchedJob[],
  { readsHistory, signal }: { readonly readsHistory: boolean; readonly signal: AbortSignal },
): Promise<Observed[]> {
  const queued = byName(await dialect.list(shell, jobs, signal))
  // While a requeued job is in the queue again, its earlier end does not count.
  const found = jobs.map((job) =>
    observed(
      job,
      (queued.get(keyOf(job)) ?? []).toSorted((a, b) => +isEndedRow(a) - +isEndedRow(b)),
    ),
  )
  const incomplete = jobs.filter((_, at) => found[at]!.missing.length > 0)
  if (incomplete.length === 0 || !readsHistory) return found
  const past = byName(await dialect.history(shell, incomplete, signal))
  return jobs.map((job, at) => {
    const { rows, missing } = found[at]!
    // An older job of the same user may have had this ID.
    const isOwn = ({ ended_ms: ended = Infinity }: NativeRow): boolean =>
      ended > job.submittedEpochMs - earlierMsMax
    const ended = (past.get(keyOf(job)) ?? []).filter((row) => isEndedRow(row) && isOwn(row))
    return missing.length === 0 ? found[at]! : observed(job, [...rows, ...ended])
  })
}

function keyOf({ id, user }: NativeName): string {
  return `${id} ${user}`
}

function byName(rows: readonly ListedRow[]): Map<string, NativeRow[]> {
  const groups = Map.groupBy(rows, keyOf)
  return new Map([...groups].map(([key, group]) => [key, group.map(({ row }) => row)]))
}

function observed({ tasks }: WatchedJob, rows: readonly NativeRow[]): Observed {
  const merged = mergeEqual(rows)
  const missing = merged.reduce(
    (left, row) => subtractRanges(left, row.tasks === '' ? left : rangesIn(row)),
    tasks,
  )
  return { rows: merged, missing }
}

function rangesIn({ tasks }: NativeRow): Ranges {
  return parseRanges(tasks, { last: limits.taskNumberMax }) ?? []
}

/** The pending tasks of a large array have equal rows. The first row of a task counts. */
function mergeEqual(rows: readonly NativeRow[]): NativeRow[] {
  const seen = new Set<number>()
  const groups = new Map<string, { readonly row: NativeRow; readonly tasks: number[] }>()
  const whole = rows.find(({ tasks }) => tasks === '')
  for (const row of rows) {
    const key = JSON.stringify({ ...row, tasks: '' })
    const group = groups.get(key) ?? { row, tasks: [] }
    for (const task of rangesValues(rangesIn(row))) {
      if (!seen.has(task)) group.tasks.push(task)
      seen.add(task)
    }
    if (group.tasks.length > 0) groups.set(key, group)
  }
  const named = [...groups.values()].map(({ row, tasks }) => ({
    ...row,
    tasks: formatRanges(rangesOf(tasks)),
  }))
  return whole ? [...named, whole] : named
}
