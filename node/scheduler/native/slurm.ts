// Observes and controls users' own Slurm jobs.

import { formatRanges, rangesHave, rangesOf, type Ranges } from '../../../protocol/base/ranges.ts'
import { isEndedRow, type NativeRow } from '../../../protocol/rules/jobs/native/native-job.ts'
import {
  afterParent,
  afterStarts,
  awaitedStarts,
} from '../../../protocol/rules/jobs/native/slurm-dependencies.ts'
import { clock } from '../../system/clock.ts'
import { parseIndexes } from '../batch/indexes.ts'
import { failed, requireSuccess, unreadable } from '../batch/shell.ts'
import { completionLog, parseBytes, parseCpuMs, usesDatabase } from '../slurm/accounting.ts'
import { listedPhaseOf, parseExit, parseSeconds, reasonOf } from '../slurm/output.ts'
import { slurmJobStart } from './job-start.ts'
import {
  nativeRowOf,
  type ListedJob,
  type ListedRow,
  type NativeDialect,
  type NativeShell,
  type NativeTarget,
  type SettledJob,
} from './native-dialect.ts'
import { withForwarded } from './slurm-forwarded.ts'

const listFields = ['ArrayJobID', 'ArrayTaskID', 'UserName', 'State', 'StartTime', 'EndTime']
  .concat('exit_code', 'PriorityLong', 'NodeList', 'HetJobOffset', 'JobID', 'Reason')
  .map((field) => `${field}:|`)
  .join(',')
/** Slurm itself revises the numbers of CPUs and nodes of a pending job. */
const settingFields = ['Name', 'TimeLimit', 'NumTasks', 'cpus-per-task', 'MinMemory', 'Feature']
  .concat('tres-per-node', 'ReqNodes', 'Reservation', 'Licenses', 'WorkDir')
  .map((field) => `${field}:|`)
  .join(',')
const historyFields = 'JobID,User,State,ExitCode,Start,End,NodeList,TotalCPU,MaxRSS,JobIDRaw'
const sacct = ['sacct', '--allusers', '-nP', '--noconvert', `--format=${historyFields}`, '-j']
/** Another site could not start the job either. */
const blockedReason = /^(Dependency|BeginTime|JobArrayTaskLimit|Cleaning|Prolog)/
const usualReason = /^(None|Priority|Resources|Nodes required)/
const finishedText = /invalid job id|already (compl|finished)|job has finished/i
/** An argument must stay below the kernel's limit of 128 KiB. */
const idsPerCall = 5_000
/** The controller sends its records to the database within a few seconds. */
const accountingMsMax = 10_000

export const slurmNative: NativeDialect = {
  environment: { LC_ALL: 'C', SLURM_TIME_FORMAT: '%s', SLURM_BITSTR_LEN: '0' },
  jobStart: slurmJobStart,
  async list(shell, jobs, signal) {
    const rows: ListedRow[][] = []
    for (const ids of idLists(jobs)) {
      // Without --array, a held task shares the row of the other pending tasks.
      const argv = ['squeue', '--all', '--array', '-h', '-t', 'all', '-j', ids, '-O', listFields]
      const result = await shell.run({ argv }, signal)
      if (result.code !== 0 && finishedText.test(result.stderr)) continue
      rows.push(parseQueue(requireSuccess('squeue', result)))
    }
    return withUsage(shell, jobs, await withForwarded(shell, jobs, rows.flat(), signal), signal)
  },
  async history(shell, jobs, signal) {
    const settings = await shell.output(['scontrol', 'show', 'config'], signal)
    if (!usesDatabase(settings)) {
      return withForwarded(shell, jobs, parseLog(await completionLog(settings)), signal)
    }
    const rows: ListedRow[][] = []
    for (const ids of idLists(jobs)) {
      rows.push(parseHistory(await shell.output([...sacct, ids], signal)))
    }
    return withForwarded(shell, jobs, rows.flat(), signal)
  },
  async hidesJobs(shell, signal) {
    const settings = await shell.output(['scontrol', 'show', 'config'], signal)
    return /^PrivateData\s*=.*\b(jobs|usage)\b/m.test(settings)
  },
  control(shell, command, signal) {
    const name = nameOf(command)
    const argv = {
      cancel: ['scancel', name],
      hold: ['scontrol', 'uhold', name],
      release: ['scontrol', 'release', name],
      requeue: ['scontrol', 'requeue', name],
      suspend: ['scancel', '--full', '--signal=STOP', name],
      resume: ['scancel', '--full', '--signal=CONT', name],
      signal: ['scancel', '--full', `--signal=${command.signal}`, name],
    }[command.verb]
    return errorOf(shell, argv, signal)
  },
  async settings(shell, { id }, signal) {
    const argv = ['squeue', '--all', '-h', '-t', 'pending', '-j', String(id), '-O', settingFields]
    const result = await shell.run({ argv }, signal)
    if (result.code !== 0 && finishedText.test(result.stderr)) return []
    return requireSuccess('squeue', result).split('\n').filter(Boolean)
  },
  throttle: (shell, id, tasks, signal) =>
    runOrThrow(shell, ['scontrol', 'update', `JobId=${id}`, `ArrayTaskThrottle=${tasks}`], signal),
  async defer(shell, target, isDeferred, signal) {
    const start = `StartTime=${isDeferred ? 'now+365days' : 'now'}`
    const error = await errorOf(
      shell,
      ['scontrol', 'update', `JobId=${nameOf(target)}`, start],
      signal,
    )
    return /no longer pending/i.test(error ?? '') ? undefined : error
  },
  async noteStarts(shell, user, minutesSinceStart, signal) {
    const minutes = new Map<number, number | undefined>()
    for (const { name, dependency } of await pendingJobs(shell, user, signal)) {
      for (const id of awaitedStarts(dependency)) {
        if (!minutes.has(id)) minutes.set(id, await minutesSinceStart(id))
      }
      const remaining = afterStarts(dependency, minutes)
      if (remaining !== undefined) await setDependency(shell, name, remaining, signal)
    }
  },
  async settle(shell, job, signal) {
    await updateDependents(shell, job, signal)
    // Slurm would otherwise mail the owner that the job was cancelled.
    await errorOf(shell, ['scontrol', 'update', `JobId=${nameOf(job)}`, 'MailType=NONE'], signal)
    await runOrThrow(shell, ['scancel', nameOf(job)], signal)
  },
}

/** Only the accounting has the CPU time and memory of the tasks that have just ended. */
async function withUsage(
  shell: NativeShell,
  jobs: readonly ListedJob[],
  rows: ListedRow[],
  signal: AbortSignal,
): Promise<ListedRow[]> {
  const watched = new Map(jobs.map(({ id, tasks }) => [id, tasks]))
  const nameIn = ({ id, row }: ListedRow): string =>
    row.tasks === '' ? `${id}` : `${id}_${row.tasks}`
  const hasRun = ({ row }: ListedRow): boolean => isEndedRow(row) && row.started_ms !== undefined
  const ended = rows
    .filter((one) => hasRun(one) && rangesHave(watched.get(one.id) ?? [], Number(one.row.tasks)))
    .slice(0, idsPerCall)
  if (ended.length === 0) return rows
  const deadline = AbortSignal.any([signal, clock.deadline(accountingMsMax)])
  const text = await shell
    .output([...sacct, ended.map(nameIn).join(',')], deadline)
    .catch(() => undefined)
  // Without a database, or while it is down, the outcome is still known.
  if (text === undefined) return rows
  const recorded = new Map(
    parseHistory(text)
      .filter(hasRun)
      .map((one) => [nameIn(one), one.row]),
  )
  const asked = new Set(ended)
  return rows.map((one) =>
    asked.has(one) ? { ...one, row: measured(one.row, recorded.get(nameIn(one))) } : one,
  )
}

/** A task counts as running until its record arrives, but only for a short time. */
function measured(row: NativeRow, recorded: NativeRow | undefined): NativeRow {
  const { tasks, started_ms: started, ended_ms: ended = 0 } = row
  if (recorded && recorded.started_ms === started) {
    const { cpu_ms, memory_kib } = recorded
    return { ...row, ...(cpu_ms && { cpu_ms }), ...(memory_kib && { memory_kib }) }
  }
  const isRecent = Math.abs(clock.now() - ended) < accountingMsMax
  return isRecent ? { tasks, state: 'running', started_ms: started! } : row
}

function idLists(jobs: readonly { readonly id: number }[]): string[] {
  const groups = Map.groupBy(jobs, (_, at) => Math.floor(at / idsPerCall))
  return [...groups.values()].map((group) => group.map(({ id }) => id).join(','))
}

function nameOf({ id, tasks }: NativeTarget): string {
  return tasks ? `${id}_[${formatRanges(tasks)}]` : String(id)
}

async function errorOf(
  shell: NativeShell,
  argv: readonly string[],
  signal: AbortSignal,
): Promise<string | undefined> {
  const result = await shell.run({ argv }, signal)
  // For a finished job, scancel only sets its exit code.
  if (result.code === 0 || result.stderr === '' || finishedText.test(result.stderr))
    return undefined
  const failure = failed(argv[0]!, result)
  if (failure.code === 'unreachable') throw failure
  return failure.message
}

async function runOrThrow(
  shell: NativeShell,
  argv: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const error = await errorOf(shell, argv, signal)
  if (error !== undefined) throw new Error(error)
}

/** Slurm takes a cancelled placeholder for a failure, so the dependencies must be resolved first. */
async function updateDependents(
  shell: NativeShell,
  job: SettledJob,
  signal: AbortSignal,
): Promise<void> {
  for (const { id, tasks, name, dependency } of await pendingJobs(shell, job.user, signal)) {
    const change = afterParent(dependency, job)
    if (!change) continue
    const never = change.never(tasks)
    if (never === 'all') await runOrThrow(shell, ['scancel', name], signal)
    else {
      if (never.length > 0) {
        const dead = nameOf({ id, tasks: never })
        // Slurm lists a cancelled task only if it had a record of its own, which a hold creates.
        // Otherwise the daemon waits for the accounting, and the array's placeholders stay held.
        await errorOf(shell, ['scontrol', 'uhold', dead], signal)
        await runOrThrow(shell, ['scancel', dead], signal)
      }
      await setDependency(shell, name, change.remaining, signal)
    }
  }
}

async function pendingJobs(shell: NativeShell, user: string, signal: AbortSignal) {
  const format = 'ArrayJobID:|,ArrayTaskID:|,Dependency:|'
  const argv = ['squeue', '--all', '-h', '-t', 'pending', `--user=${user}`, '-O', format]
  return (await shell.output(argv, signal)).split('\n').map((line) => {
    const [id = '', index = '', dependency = ''] = line.split('|')
    const target = { id: Number(id), tasks: tasksOf(index) }
    return { ...target, name: nameOf(target), dependency }
  })
}

function setDependency(
  shell: NativeShell,
  name: string,
  text: string,
  signal: AbortSignal,
): Promise<void> {
  return runOrThrow(shell, ['scontrol', 'update', `JobId=${name}`, `Dependency=${text}`], signal)
}

function tasksOf(index: string): Ranges | undefined {
  const indexes = parseIndexes(index.replace(/^\[|\]$/g, ''))
  return indexes ? rangesOf(indexes) : undefined
}

interface Fields {
  readonly id: string
  readonly index: string
  readonly user: string
  readonly state: string
  readonly exit: string
  readonly nodes: string
  /** The ID of the array task itself. */
  readonly own?: string | undefined
  readonly start?: string | undefined
  readonly end?: string | undefined
  readonly reason?: string | undefined
  readonly priority?: string | undefined
}

function rowOf(fields: Fields, usage = {}): ListedRow | undefined {
  const { id, index, user, state, exit, nodes, start, end, reason = 'None', priority } = fields
  const phase = listedPhaseOf(state, reason, priority)
  if (phase === undefined || !/^\d{1,10}$/.test(id)) return undefined
  // A job that is cancelled in the queue gets that time as its start.
  const hasRun = phase !== 'cancelled' || !/^(|\(null\)|None assigned)$/.test(nodes.trim())
  const progress = {
    phase,
    startEpochMs: hasRun ? parseSeconds(start) * 1_000 : 0,
    endEpochMs: parseSeconds(end) * 1_000,
    exitCode: hasRun ? parseExit(exit) : undefined,
    reason: phase === 'queued' && usualReason.test(reason) ? '' : reasonOf(state, reason),
    ...usage,
  }
  const pending = blockedReason.test(reason) ? 'blocked' : reason === 'None' ? 'new' : 'ready'
  const tasks = formatRanges(tasksOf(index) ?? [])
  const row = nativeRowOf(progress, tasks, pending)
  const hasOwnId =
    tasks !== '' && row.started_ms !== undefined && /^\d{1,10}$/.test(fields.own ?? '')
  return {
    id: Number(id),
    user,
    ...(hasRun && { nodes }),
    row: hasOwnId ? { ...row, task_id: Number(fields.own) } : row,
  }
}

export function parseQueue(text: string): ListedRow[] {
  return text.split('\n').flatMap((line) => {
    if (line.trim() === '') return []
    const [id = '', index = '', user = '', state = '', start, end, exit = '', ...rest] =
      line.split('|')
    const [priority, nodes = '', component = '', own, reason] = rest
    // The script runs in the first component of a heterogeneous job.
    if (/^[1-9]/.test(component)) return []
    const row = rowOf({ id, index, user, state, start, end, exit, priority, nodes, own, reason })
    if (!row) throw unreadable('squeue', line)
    // Rounded up, so that the row does not change with every backfill cycle.
    const expected = Math.ceil(parseSeconds(start) / 60) * 60_000
    const isExpected = expected > 0 && row.row.state === 'ready' && row.row.tasks === ''
    return isExpected ? { ...row, row: { ...row.row, expected_ms: expected } } : row
  })
}

export function parseHistory(text: string): ListedRow[] {
  const lines = text.split('\n').map((line) => line.split('|'))
  const peaks = new Map(lines.map((fields) => [fields[0], parseBytes(fields[8] ?? '')]))
  return lines.flatMap(([name = '', user = '', state = '', exit = '', start, end, ...rest]) => {
    const [, id = '', index = ''] = /^(\d+)(?:_([^.]+)|\+0)?$/.exec(name) ?? []
    const [nodes = '', cpu = '', , own] = rest
    const usage = { cpuMs: parseCpuMs(cpu), memoryBytesPeak: peaks.get(`${name}.batch`) }
    return rowOf({ id, index, user, state, exit, start, end, nodes, own }, usage) ?? []
  })
}

/** Parses the log of jobcomp/filetxt, whose times are those of the controller's time zone. */
export function parseLog(text: string): ListedRow[] {
  return text
    .split('\n')
    .toReversed()
    .flatMap((line) => {
      // The job's name is the only field that can imitate another, and it precedes these.
      const field = (name: string): string => new RegExp(`^.* ${name}=(\\S*)`).exec(line)?.[1] ?? ''
      const [, own = '', user = ''] = /^JobId=(\d+) UserId=([^\s(]+)/.exec(line) ?? []
      const seconds = (name: string): string => String(Date.parse(field(name)) / 1_000)
      const fields = {
        id: field('ArrayJobId') || own,
        index: field('ArrayTaskId'),
        user,
        own,
        state: field('JobState'),
        exit: field('ExitCode'),
        nodes: field('NodeList'),
        start: seconds('StartTime'),
        end: seconds('EndTime'),
      }
      return rowOf(fields) ?? []
    })
}
