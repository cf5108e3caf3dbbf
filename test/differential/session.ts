// Submits and follows the jobs of one case as their user, and waits until the daemon has done all
// that it can without the user.
//
// Invariant: no task starts in the real directory while a command or the agent works there.

import { lstatSync } from 'node:fs'
import { basename } from 'node:path'
import { openClient } from '../../cli/base/client.ts'
import { taskRanges } from '../../cli/jobs/task-rows.ts'
import { readableEntries } from '../../cli/submit/share/select-files.ts'
import type { BatchRow } from '../../protocol/api/batch.ts'
import { rangesHave } from '../../protocol/base/ranges.ts'
import type { Agent } from './agent.ts'
import { submittedScript, type Case, type Job } from './case.ts'
import { taskVariables } from './direct.ts'
import type { Pause } from './pause.ts'
import { hostName, type Place, type Site } from './site.ts'
import { jobDirectory } from './tree.ts'

export interface Submitted {
  readonly job: Job
  /** As sbatch has printed it. */
  readonly id: string
  /** As of the last wait. */
  row: BatchRow
  /** Set while its task is to keep running. */
  pause: Pause | undefined
  /** By task: each different final state that sacct has shown, as `STATE CODE:SIGNAL`. */
  readonly shown: Map<number, Set<string>>
}

export interface Session {
  readonly one: Case
  readonly site: Site
  readonly place: Place
  readonly agent: Agent | undefined
  readonly jobs: Map<number, Submitted>
  /** Resolves when the user's current work has ended. */
  idle: Promise<unknown>
}

const waitSeconds = 20
const waitMsMax = 120_000
const finalStates = ['done', 'failed', 'cancelled']

export function placeOf(site: Site, home: string, { mode }: Case): Place {
  const env = {
    ...taskVariables,
    HOME: home,
    XDG_STATE_HOME: `${home}-state`,
    XDG_CACHE_HOME: `${home}-state`,
    XDG_CONFIG_HOME: `${site.directory}-user`,
    GRIDNODE_DIR: site.directory,
    GRIDNODE_USER: 'tester',
    GRIDNODE_BATCH_OPTIONS: '--memory=256MiB --walltime=10m',
    ...(mode === 'no agent' && { GRIDNODE_BATCH_HELPER: 'off' }),
  }
  return { cwd: jobDirectory(home), env }
}

export function asUser<Result>(session: Session, work: () => Promise<Result>): Promise<Result> {
  const result = work()
  session.idle = Promise.allSettled([session.idle, result])
  return result
}

export function slurm(session: Session, name: string, ...args: string[]) {
  const words = ['compat', '--as', `slurm/${name}`, '--', ...args]
  const { site, place } = session
  // Colons separate the entries, but a variable in one is expanded afterward.
  const paths = name === 'sbatch' ? restrictedIn(place.cwd) : []
  const entries = paths.map((path) => path.replaceAll(':', '${COLON}'))
  const shared = { GRIDNODE_SHARE: entries.join(':'), COLON: ':' }
  return asUser(session, () => site.command(words, { ...place, env: { ...place.env, ...shared } }))
}

/** [SUPPLY-1] The user shares these, because a script that decodes its paths could not use them. */
export function restrictedIn(directory: string): string[] {
  return readableEntries(directory, Infinity).flatMap((entry) => {
    const path = `${directory}/${entry.name}`
    if ((lstatSync(path).mode & 0o044) !== 0o044) return path
    return entry.isDirectory() ? restrictedIn(path) : []
  })
}

export async function submit(session: Session, job: Job, pause?: Pause): Promise<Submitted> {
  const { one, site, place, jobs } = session
  const { tasks, after } = job
  const text = await succeeded(
    slurm(
      session,
      'sbatch',
      '--parsable',
      // The failures of jobs with the same name would make their host suspect.
      `--job-name=${basename(place.env['HOME']!)}`,
      ...(tasks > 1 ? [`--array=1-${tasks}`, `-o.output-${job.id}-%a`] : [`-o.output-${job.id}`]),
      ...(after ? [`--dependency=${after.kind}:${jobs.get(after.job)!.id}`] : []),
      // A job with a begin time gets a snapshot even if its home is idle.
      ...(one.mode === 'home' ? ['--begin=now'] : []),
      `--wrap=${submittedScript(job, one.isLiteral, pause?.path)}`,
    ),
  )
  const id = /^\d+$/m.exec(text)![0]
  const detail = await openClient(site.directory).call('GET /v1/jobs/:id', { id })
  const [row] = await rowsOf(site, [detail.job])
  const submitted: Submitted = { job, id, row: row!, pause, shown: new Map() }
  jobs.set(job.id, submitted)
  if (one.mode === 'home') {
    if (session.agent!.staysHome(detail.job)) resume(submitted)
    else {
      const altered = site.command(['alter', id, `--sites=${hostName}`], place)
      await altered
      // The failure of its dependency may have cancelled it.
      const [now] = await rowsOf(site, [detail.job])
      if (now!.endedEpochMs === undefined) await succeeded(altered)
    }
  }
  if (one.mode !== 'no agent') await session.agent!.rescan()
  return submitted
}

export function resume(submitted: Submitted): void {
  submitted.pause?.[Symbol.dispose]()
  submitted.pause = undefined
}

/** Runs sacct, which also copies results back. Returns whether it shows all tasks as ended. */
export async function account(session: Session, jobs: readonly Submitted[]): Promise<boolean> {
  const ids = jobs.map(({ id }) => id).join()
  const text = await succeeded(
    slurm(session, 'sacct', '-nPX', '-oJobID,State,ExitCode', `-j${ids}`),
  )
  let hasEnded = true
  for (const [, id, tasks = '1', state, code] of text.matchAll(
    /^(\d+)(?:_\[?([\d,-]+)\]?)?\|(\w+).*\|(.*)$/gm,
  )) {
    const { job, shown } = jobs.find((one) => one.id === id)!
    if (/ING$|^REQUEUED$/.test(state!)) hasEnded = false
    else
      for (let task = 1; task <= job.tasks; task++) {
        if (rangesHave(taskRanges(tasks), task))
          shown.set(task, (shown.get(task) ?? new Set<string>()).add(`${state} ${code}`))
      }
  }
  return hasEnded
}

/** Copies back the results of all jobs, and of the runs that follow from that. */
export async function complete(session: Session): Promise<void> {
  const { one, agent, jobs } = session
  const all = [...jobs.values()]
  for (const endMs = performance.now() + waitMsMax; performance.now() < endMs;) {
    if (one.mode !== 'no agent') await asUser(session, () => agent!.round())
    const hasEnded =
      all.every(({ row }) => row.endedEpochMs !== undefined) && (await account(session, all))
    await awaitRest(session)
    if (hasEnded) return
  }
  throw unfinished(session)
}

/** Uses the API, because the commands that wait also copy results back. */
export async function awaitRest(session: Session): Promise<void> {
  const { one, site, agent } = session
  const all = [...session.jobs.values()]
  if (all.length === 0) return
  const client = openClient(site.directory)
  let since: string | undefined
  for (const endMs = performance.now() + waitMsMax; performance.now() < endMs;) {
    for (const row of await rowsOf(
      site,
      all.map((it) => it.row.job),
    ))
      all.find((it) => it.row.job === row.job)!.row = row
    const unscanned = one.mode === 'home' ? await agent!.rescan() : []
    const busy = all.filter((it) => !isAtRest(session, it, unscanned))
    if (busy.length === 0) return
    if (one.mode === 'no agent' && !busy[0]!.pause) {
      await client.call('GET /v1/jobs/:id', { id: busy[0]!.row.job, query: { wait: waitSeconds } })
    } else {
      const query = { jobs: busy.map(({ row }) => row.job).join(), since, wait: waitSeconds }
      since = (await client.call('GET /v1/batch/changes', { query })).at
    }
  }
  throw unfinished(session)
}

function isAtRest(
  { jobs }: Session,
  { job, row, pause }: Submitted,
  unscanned: readonly string[],
): boolean {
  if (row.endedEpochMs !== undefined) return true
  if (job.after && jobs.get(job.after.job)!.row.endedEpochMs === undefined) return true
  if (unscanned.includes(row.job)) return true
  const open = row.taskRows.filter(({ state }) => !finalStates.includes(state))
  return (
    row.taskRows.length === job.tasks &&
    open.length > 0 &&
    open.every(({ task, state }) =>
      pause ? state === 'running' : rangesHave(taskRanges(row.unchecked ?? ''), task),
    )
  )
}

function rowsOf(site: Site, jobs: readonly string[]): Promise<readonly BatchRow[]> {
  const query = { jobs: jobs.join(), state: 'all' } as const
  return openClient(site.directory).call('GET /v1/batch', { query })
}

function unfinished({ jobs }: Session): Error {
  return new Error(
    `the jobs do not finish: ${JSON.stringify([...jobs.values()].map(({ row }) => row))}`,
  )
}

export async function succeeded(command: ReturnType<Site['command']>): Promise<string> {
  const { code, text } = await command
  if (code !== 0) throw new Error(`a command has failed: ${text}`)
  return text
}
