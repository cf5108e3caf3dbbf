// Stages, submits and reads one test job, by the same steps as a guest's task. The job belongs to no
// contract, so it is not charged, and the state machine ignores it.

import { mkdir, stat } from 'node:fs/promises'
import { homedir, userInfo } from 'node:os'
import { join } from 'node:path'
import type { ProbeCheck, ProbeJob } from '../../../protocol/api/health.ts'
import { clip } from '../../../protocol/base/clip.ts'
import type { TrancheId } from '../../../protocol/base/ids.ts'
import { printable } from '../../../protocol/base/printable.ts'
import { traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { EndedTask, LocalAccount, Submission, TaskStatus } from '../../scheduler/driver.ts'
import { temporaryName } from '../../scheduler/processes/sandbox.ts'
import { usesSudo } from '../../scheduler/processes/switch-account.ts'
import { emptyManifest } from '../../staging/stored-tree.ts'
import type { Workspace } from '../../staging/workspace.ts'
import { clock } from '../../system/clock.ts'
import { codeOf, messageOf } from '../../system/failure.ts'
import { localAccount } from '../accounts/local-account.ts'
import { copyAsAccount, preparedName } from '../accounts/sudo-workspace.ts'
import { waitingMessage } from '../capacity/guest-cores.ts'
import { hostLogin } from '../environment/host-logins.ts'
import { taskEnvironmentOf } from '../environment/task-environment.ts'
import { installRecorder } from '../lookups/recorder.ts'
import type { HostParts } from '../tranche-work.ts'
import { judge, type Promises } from './judge.ts'
import { parseReport, reportBytesMax, type Report } from './script.ts'
import { requestText, type Target } from './targets.ts'

/** A job that works for the daemon on a compute node. It prints a report, as a test job does. */
export interface ServiceJob {
  readonly script: string
  /** @param peek reads a file in the job's `.gridnode` */
  readonly collect: (
    report: Report,
    peek: (name: string, range: Parameters<Workspace['peek']>[2]) => Promise<Uint8Array>,
    signal: AbortSignal,
  ) => Promise<void>
}

export interface TestJobPlan extends Partial<Pick<ServiceJob, 'collect'>> {
  readonly tag: TrancheId
  readonly target: Target
  readonly accountName: string | undefined
  readonly site: Promises
  /** [FACT-1] It is not judged, and gets no variables of a login, which would hide a prolog's. */
  readonly isSurvey?: true
  readonly script: string
  readonly terms: Pick<Submission, 'owner' | 'guest' | 'chargeAccount'>
}

export interface TestJob {
  readonly plan: TestJobPlan
  view(): ProbeJob
  /** Undefined until it has finished. */
  report(): Report | undefined
  /** Submits the job, or reads its report, if either is due. Rejects only if `signal` is aborted. */
  advance(signal: AbortSignal): Promise<void>
  /** @param sinceEpochMs when the scheduler was queried */
  observe(status: TaskStatus, sinceEpochMs: number): void
}

type Parts = Pick<HostParts, 'driver' | 'workspace' | 'logger' | 'moduleMaintainers'>

const retryMs = 15_000
/** A shared file system may show the output long after the scheduler has reported the end. */
const reportDelayMs = 65_000
const settings = 'scheduler.routes or scheduler.arguments'

export function openTestJob(parts: Parts, plan: TestJobPlan): TestJob {
  const { driver, workspace } = parts
  const { tag, target, accountName, site } = plan
  const directory = workspace.directory(tag, 0)
  let job: ProbeJob = {
    name: target.name,
    request: requestText(target.resources),
    ...(accountName !== undefined && { account: accountName }),
    state: 'queued',
    checks: [],
  }
  let submission: Submission | undefined
  let retryAtMs = 0
  let fromEpochMs = clock.now()
  let end: { readonly status: EndedTask; readonly epochMs: number } | undefined
  let wasHeld = false
  let finished: Report | undefined

  function finish(checks: readonly ProbeCheck[]): void {
    const { reason: _, ...rest } = job
    const state = checks.some(({ result }) => result === 'problem') ? 'failed' : 'passed'
    job = { ...rest, state, checks }
  }

  function fail(check: ProbeCheck['check'], text: string, todo: string): void {
    finish([{ check, result: 'problem', text: clip(printable(text), 1_000), todo }])
  }

  async function prepare(signal: AbortSignal): Promise<Submission> {
    const account =
      accountName === undefined ? undefined : await localAccount(accountName, '', signal)
    await stage(workspace, { tag, account }, signal)
    const host = { ...(await hostLogin(parts, account)), isHome: false }
    const { variables } = taskEnvironmentOf({ script: plan.script, environment: [] }, host)
    return {
      ...plan.terms,
      tag,
      jobName: 'gridnode-probe',
      tasks: [{ taskIndex: 0, directory }],
      command: ['/bin/sh', '-c', plan.script],
      environment: Object.fromEntries(
        [...variables].filter(([name]) => !plan.isSurvey || name === 'PATH'),
      ),
      resources: target.resources,
      ...(target.queue !== undefined && { queue: target.queue }),
      ...(account && { account }),
    }
  }

  async function submit(signal: AbortSignal): Promise<void> {
    if (target.obstacle !== undefined)
      return fail('submission', target.obstacle, 'check the queues and routes in [scheduler]')
    submission ??= await prepare(signal)
    retryAtMs = clock.monotonicMs() + retryMs
    const submitted = await driver.submit(submission, signal)
    if (submitted.ok) {
      const { reason: _, ...rest } = job
      job = { ...rest, localId: submitted.value.localId }
      return
    }
    const { reason, words } = submitted.refusal
    if (reason !== 'full') {
      const todo = `add what it requires to ${settings}, and allow the job account to submit`
      return fail('submission', `the scheduler rejects the job: ${words}`, todo)
    }
    job = { ...job, reason: printable(words) }
  }

  async function read(
    { status, epochMs }: NonNullable<typeof end>,
    signal: AbortSignal,
  ): Promise<void> {
    const range = { offset: 0, bytesMax: reportBytesMax }
    const { bytes } = await workspace.peek(directory, 'stdout', range)
    const report = parseReport(Buffer.from(bytes).toString())
    const [node] = report.get('node') ?? []
    if (node) job = { ...job, node: clip(printable(node), 255) }
    if (report.has('done') && plan.collect) {
      return plan
        .collect(
          report,
          async (...part) => (await workspace.peek(directory, ...part)).bytes,
          signal,
        )
        .then(
          () => finish([]),
          (error: unknown) =>
            fail('directory', messageOf(error), 'remove the cause, and try again'),
        )
    }
    if (report.has('done')) {
      finished = report
      if (plan.isSurvey) return finish([])
      const period = { fromEpochMs, untilEpochMs: epochMs }
      return finish(judge({ report, target, site, period, account: submission?.account }))
    }
    const isComplete = status.how === 'exited' && status.exitCode === 0
    if (isComplete && clock.now() < epochMs + reportDelayMs) return
    if (wasHeld)
      return fail('start', 'the scheduler holds the job', `remove the cause in ${settings}`)
    const errors = Buffer.from((await workspace.peek(directory, 'stderr', range)).bytes).toString()
    const cause = [
      status.words ?? (status.how === 'exited' ? `exit code ${status.exitCode}` : status.how),
      ...errors.trim().split('\n').slice(-1).filter(Boolean),
    ].join('; ')
    if (node !== undefined || status.how === 'stopped' || status.how === 'cancelled') {
      return fail(
        'start',
        `the job did not finish: ${cause}`,
        "see the scheduler's log, and repeat the probe",
      )
    }
    fail(...(await whyNoOutput(driver.kind, site, submission?.account, cause)))
  }

  return {
    plan,
    view: () => job,
    report: () => finished,
    async advance(signal) {
      if (job.state === 'passed' || job.state === 'failed') return
      try {
        if (job.localId === waitingMessage) {
          const localId = await driver.find(tag, signal)
          if (localId !== undefined) job = { ...job, localId }
        }
        if (end) await read(end, signal)
        else if (job.localId === undefined && clock.monotonicMs() >= retryAtMs) await submit(signal)
      } catch (error) {
        signal.throwIfAborted()
        const [code, text] = [codeOf(error), messageOf(error)]
        if (code === 'account') fail('account', text, 'see accounts.map and accounts.pool')
        else if (submission && !end) fail('submission', text, 'run gridnode health')
        else fail('directory', text, 'check staging.jobs and its permissions')
      }
    },
    observe(status, sinceEpochMs) {
      if (end) return
      const { reason: _, ...rest } = job
      if (status.kind === 'ended') end = { status, epochMs: clock.now() }
      else if (job.state === 'failed') return
      else if (status.kind === 'running') job = { ...rest, state: 'running' }
      else {
        fromEpochMs = sinceEpochMs
        wasHeld ||= status.held === true
        job = { ...rest, ...(status.words && { reason: printable(status.words) }) }
      }
    },
  }
}

async function whyNoOutput(
  kind: string,
  { jobsDirectory }: Promises,
  account: LocalAccount | undefined,
  cause: string,
): Promise<[check: ProbeCheck['check'], text: string, todo: string]> {
  const { title, needsHome } = traitsOf(kind)
  const { name, home } = account ?? { name: userInfo().username, home: homedir() }
  if (needsHome && (await stat(home).then(() => undefined, codeOf)) === 'ENOENT') {
    return [
      'account',
      `${title} starts jobs in the home directory of ${name}, ${home}, which does not exist: ${cause}`,
      `run 'mkdir -p /var/empty; usermod -d /var/empty ${name}' on every node, for each job account`,
    ]
  }
  return [
    'directory',
    `the job wrote nothing to ${jobsDirectory}: ${cause}`,
    'set staging.jobs to a directory that every node mounts writable at the same path, and ' +
      'check that the job account exists there' +
      (needsHome ? ` and can enter its home directory, ${home}` : ''),
  ]
}

async function stage(
  workspace: Workspace,
  { tag, account }: { readonly tag: TrancheId; readonly account: LocalAccount | undefined },
  signal: AbortSignal,
): Promise<void> {
  const create = async (tranche: TrancheId): Promise<void> => {
    const directory = workspace.directory(tranche, 0)
    await workspace.place(emptyManifest, directory, signal)
    await installRecorder(directory)
    if (account) await mkdir(join(directory, temporaryName), { recursive: true, mode: 0o700 })
  }
  if (account && usesSudo()) {
    const copy = { tranche: tag, tasks: [0], account, signal }
    return copyAsAccount(workspace, copy, () => create(preparedName(tag)))
  }
  await create(tag)
  if (account) await workspace.changeOwner(workspace.directory(tag, 0), account)
}
