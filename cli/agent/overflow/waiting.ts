// [FORWARD-2] Keeps one job at the daemon for each Slurm job that may leave, and tells the service of
// those that cannot.
//
// Invariant: a job that has left is the proxy's concern, and is never withdrawn here.

import type { ListedJob } from '../../../node/overflow/spool.ts'
import {
  attemptsMax,
  lastFailureText,
  pendingMs,
  retryPauseMs,
  retryText,
} from '../../../protocol/agent/hand-over.ts'
import type { BatchRow } from '../../../protocol/api/batch.ts'
import type { ProgressRow } from '../../../protocol/api/transfers.ts'
import type { StayCause } from '../../../protocol/rules/jobs/stay-reasons.ts'
import { failure, hasCode, messageOf, staying } from '../../base/failure.ts'
import { asDetail, nativeJobs, updateNative } from '../../jobs/native/owner-scheduler.ts'
import { failureKindOf, reportStay, stayCauseOf } from '../../jobs/stay-causes.ts'
import { rowsOf } from '../../results/open-jobs.ts'
import type { Duty, Round } from '../duty.ts'
import { differenceOf, filesOf, forecast } from './forecast.ts'
import { amend, awaitingProxy, type Agent } from './forwarded.ts'
import { examinedFor, planOfJob, registerJob, type Candidate } from './plan.ts'
import { progressDuty } from './progress-comments.ts'
import { grantedQueue, grantOf, indexVersion, readIndex, readSubmission } from './spool.ts'
import { reportStranded, sendCause } from './stay-reports.ts'
import { phasesDuty, type Phase } from './waiting-phases.ts'

interface Registered {
  readonly job: string
  readonly key: string
  /** What the daemon has last shown. */
  phase?: Phase
  transfer?: ProgressRow | undefined
}

interface Waiting {
  readonly agent: Agent
  readonly round: Round
  /** By Slurm's job ID. */
  readonly registered: Map<number, Registered>
  readonly postponedMs: Map<number, number>
  readonly setbacks: Map<number, Setback>
}

/** [NATIVE-18] Why a job is not registered now. `counted` omits the failures in an outage. */
interface Setback {
  readonly phase: Phase | undefined
  readonly failures: number
  readonly counted: number
}

const [pollMs, retryMs, reviewMs] = [250, 30_000, 60_000]
/** The hand-overs of the first jobs should not wait for the last. */
const registrationsPerRoundMax = 16

export function waitingDuties(agent: Agent): Duty[] {
  const { context, records, spool } = agent
  const [registered, postponedMs] = [new Map<number, Registered>(), new Map<number, number>()]
  const tables = { registered, postponedMs, setbacks: new Map<number, Setback>() }
  for (const job of records.jobs.keys()) {
    const { forwarded } = planOfJob(agent, job) ?? {}
    if (forwarded) registered.set(forwarded.id, { job, key: forwarded.key })
  }
  let [version, reviewedMs] = ['', -Infinity]
  const registration: Duty = {
    name: "registering Slurm's jobs",
    isNeeded: () => registered.size + agent.listed.size > 0,
    jobs: () => [],
    async round(round) {
      const waiting = { agent, round, ...tables }
      const current = indexVersion(spool, context.terminal.nowEpochMs())
      if (current !== version)
        agent.listed = new Map((current ? readIndex(spool) : []).map((one) => [one.id, one]))
      version = current
      if (agent.activeMs - reviewedMs > reviewMs) {
        await withdrawUnknown(waiting)
        reviewedMs = agent.activeMs
      }
      await update(waiting)
      return pollMs
    },
  }
  const jobs = (): string[] =>
    [...registered].flatMap(([id, { job }]) => (hasLeft(agent, id) ? [] : job))
  const verdicts: Duty = {
    name: "following Slurm's waiting jobs",
    isPaced: true,
    isNeeded: () => false,
    jobs,
    async round(round) {
      const asked = new Set(jobs())
      const rows = new Map((await rowsOf(context, [...asked])).map((row) => [row.job, row]))
      for (const [id, one] of registered)
        if (asked.has(one.job)) await applyRow({ agent, round, ...tables }, id, rows.get(one.job))
      return retryMs
    },
  }
  const transfers = () => [...registered].map(([id, one]) => [id, one.transfer] as const)
  const phaseOf = (id: number): Phase | undefined => {
    const one = registered.get(id)
    const step = one && agent.steps.get(one.job)
    return step ? { text: step } : (one ?? tables.setbacks.get(id))?.phase
  }
  return [registration, verdicts, progressDuty(agent, transfers), phasesDuty(agent, phaseOf)]
}

function hasLeft({ tracked }: Agent, id: number): boolean {
  return tracked.get(id)?.stored?.job !== undefined
}

/** A crash can leave a job at the daemon without its record here. */
async function withdrawUnknown({ agent, registered }: Waiting): Promise<void> {
  const known = new Set([...registered.values()].map(({ job }) => job))
  for (const { job, away } of (await nativeJobs(agent.context, 1)).work)
    if (away === '' && !known.has(job)) await withdraw(agent, job, 'its agent has lost it')
}

async function withdraw({ context, records }: Agent, job: string, why: string): Promise<void> {
  // The next agent must not take this end for a verdict.
  records.jobs.put(job, {})
  await updateNative(context, job, { stays: why })
}

async function update(waiting: Waiting): Promise<void> {
  const { agent, round, registered, setbacks } = waiting
  for (const [id, one] of registered) {
    const why = hasLeft(agent, id) ? undefined : whyOutdated(agent, id, one)
    if (why === undefined) continue
    registered.delete(id)
    const [row] = await rowsOf(agent.context, [one.job])
    if (!row?.proxy?.isAtHome || hasLeft(agent, id)) continue
    round.note(`job ${id}: ${why}`)
    await withdraw(agent, one.job, why)
  }
  const ids = new Set([...agent.tracked.keys(), ...agent.listed.keys()])
  for (const id of setbacks.keys()) if (!ids.has(id)) setbacks.delete(id)
  await registerDue(waiting, ids)
}

/** [FORWARD-13] The tasks that need no plan are registered together, so that the daemon commits them together. */
async function registerDue(waiting: Waiting, ids: ReadonlySet<number>): Promise<void> {
  const { agent, registered, postponedMs } = waiting
  const [started, errors]: [Promise<void>[], unknown[]] = [[], []]
  const failed =
    (id: number) =>
    (error: unknown): undefined => {
      try {
        noteError(waiting, id, error)
      } catch (cause) {
        // No registration may outlast its round.
        errors.push(cause)
      }
    }
  // The jobs that have been tried take turns after the others.
  const untried = [...ids].filter((id) => !postponedMs.has(id))
  for (const id of [...untried, ...postponedMs.keys()]) {
    if (registered.has(id) || (postponedMs.get(id) ?? 0) > agent.activeMs) continue
    if (started.length === registrationsPerRoundMax || errors.length > 0) break
    postponedMs.delete(id)
    const candidate = await candidateOf(agent, id).catch(failed(id))
    if (!candidate) continue
    const needsPlan = !examinedFor(agent, candidate)
    const registration = registerJob(agent, candidate).then(
      (job) => void registered.set(id, { job, key: candidate.key }),
      failed(id),
    )
    started.push(registration)
    if (needsPlan) await registration
  }
  await Promise.all(started)
  if (errors.length > 0) throw errors[0]
}

/** @throws the error if the daemon is unreachable, because that says nothing about the job */
function noteError(waiting: Waiting, id: number, error: unknown): void {
  if (hasCode(error, 'unreachable')) throw error
  const { agent, postponedMs, setbacks } = waiting
  const why = messageOf(error)
    .split('\n', 1)[0]!
    .replace(/^sbatch: error: /, '')
  if (!hasCode(error, 'software_pending'))
    return noteFailure(waiting, id, why, { kind: failureKindOf(error), cause: stayCauseOf(error) })
  setbacks.set(id, { failures: 0, counted: 0, ...setbacks.get(id), phase: { text: why } })
  postponedMs.set(id, agent.activeMs + pendingMs)
}

/** [NATIVE-18] Registers the job again after a pause, or keeps it at home. */
function noteFailure(
  waiting: Waiting,
  id: number,
  why: string,
  { kind, cause }: { readonly kind: ReturnType<typeof failureKindOf>; readonly cause: StayCause },
): void {
  const { agent, postponedMs, setbacks } = waiting
  const before = setbacks.get(id) ?? { failures: 0, counted: 0 }
  const counted = before.counted + (kind === 'passing' ? 1 : 0)
  const stays = kind === 'lasting' || counted >= attemptsMax
  const phase = stays ? undefined : { text: retryText(why), isReason: true }
  setbacks.set(id, { phase, failures: before.failures + 1, counted })
  postponedMs.set(id, agent.activeMs + (stays ? retryMs : retryPauseMs(before.failures)))
  if (stays) keepAtHome(waiting, id, kind === 'lasting' ? why : lastFailureText(why), cause)
}

function whyOutdated(agent: Agent, id: number, { job, key }: Registered): string | undefined {
  const [proxy, listed] = [awaitingProxy(agent, id), agent.listed.get(id)]
  if (proxy) {
    const planned = planOfJob(agent, job)?.forwarded.start
    const difference = planned && differenceOf(planned, proxy.start)
    return difference && `it is staged again with the ${difference} of its proxy`
  }
  if (listed?.key === key || grantOf(agent.spool, id)) return undefined
  return listed ? 'it was changed in Slurm' : 'it no longer waits for another site'
}

async function candidateOf(agent: Agent, id: number): Promise<Candidate | undefined> {
  const { spool, launches, context } = agent
  const [proxy, listed] = [awaitingProxy(agent, id), agent.listed.get(id)]
  if (proxy) {
    const { start, hasComputePartition } = proxy
    launches.put(String(id), start.launch!)
    return {
      id,
      key: '',
      start,
      hasComputePartition,
      homeQueue: grantedQueue(spool, id),
      submittedEpochMs: context.terminal.nowEpochMs(),
    }
  }
  const submission =
    listed &&
    !agent.tracked.get(id)?.stored &&
    !grantOf(spool, id) &&
    readSubmission(spool, listed.key)
  if (!submission) return undefined
  const { hasHome: hasComputePartition, submittedEpochMs, obstacle, fields } = submission
  if (obstacle !== undefined) throw staying(submission.cause, obstacle)
  const { job, launch } = await forecast(context, listed, submission)
  const earlier = fields.RestartCnt === '0' ? undefined : launches.get(String(id))
  return {
    id,
    key: listed.key,
    start: { job, launch: earlier ?? launch },
    hasComputePartition,
    homeQueue: submission.homeQueue,
    hasUsualLimit: submission.hasUsualLimit,
    isUnordered: listed.task !== '' && submission.throttle !== 1,
    isThrottled: submission.throttle > 0,
    submittedEpochMs,
  }
}

async function applyRow(waiting: Waiting, id: number, row: BatchRow | undefined): Promise<void> {
  const { agent, registered, postponedMs } = waiting
  const one = registered.get(id)!
  if (hasLeft(agent, id)) return
  if (!row?.proxy?.isAtHome) return void registered.delete(id)
  const { returnedBecause, isTemporary } = row.proxy
  one.transfer = row.progress?.[0]
  if (row.tasks.cancelled + row.tasks.failed === 0) {
    one.phase = phaseAtDaemon(row.proxy)
    return
  }
  if (row.endedEpochMs === undefined && returnedBecause === undefined) return
  registered.delete(id)
  if (returnedBecause !== undefined || row.state !== 'cancelled') {
    const cause = await reportStay(agent.context, one.job)
    const kind = isTemporary ? 'passing' : 'lasting'
    return noteFailure(waiting, id, returnedBecause ?? row.note, { kind, cause })
  }
  postponedMs.set(id, agent.activeMs + retryMs)
  // It has been cancelled through gridnode, unless Slurm has ended it.
  const isPending = agent.listed.has(id)
  if (!isPending && !awaitingProxy(agent, id)) return
  inBackground(waiting, id, async () => {
    const job = await agent.slurm.job(id)
    if (job?.state === (isPending ? 'pending' : 'running')) await agent.slurm.cancel(job)
  })
}

function phaseAtDaemon({
  queuedAt,
  waitsBecause,
  idAtHosts,
}: NonNullable<BatchRow['proxy']>): Phase {
  if (queuedAt) return { text: `queued at ${queuedAt.join(' and ')}` }
  if (waitsBecause) return { text: waitsBecause, isReason: true }
  return { text: idAtHosts ? 'waiting for another site to accept it' : 'looking for another site' }
}

/** A refusal means that the job no longer waits. If it is listed again, so is this repeated. */
function keepAtHome(waiting: Waiting, id: number, reason: string, cause: StayCause): void {
  const { agent, round } = waiting
  const [why, listed] = [asDetail(reason), agent.listed.get(id)]
  agent.launches.remove(String(id))
  round.note(`job ${id}: stays at home: ${why}`)
  if (awaitingProxy(agent, id)) return amend(agent, id, { returning: { why, cause } })
  if (!listed) return
  const path = errorFileOf(agent, listed)
  inBackground(waiting, id, async () => {
    await sendCause(agent, id, cause)
    reportStranded(path, why, await agent.change(id, `stay ${why}`))
  })
}

function errorFileOf({ spool }: Agent, listed: ListedJob): string | undefined {
  const submission = readSubmission(spool, listed.key)
  return submission && filesOf(listed, submission).stderr
}

function inBackground({ round }: Waiting, id: number, work: () => Promise<unknown>): void {
  const subject = 'changing a waiting job'
  work().then(
    () => round.succeeded(subject),
    (error: unknown) => round.failed(subject, failure('not_run', `job ${id}: ${messageOf(error)}`)),
  )
}
