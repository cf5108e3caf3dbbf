// Runs the probe of `gridnode admin probe`: one test job for each route, queue and job account.
//
// Invariants: one probe runs at a time, and ends at its deadline even if the command is gone. The
// tag of a job is stored before the job is staged, and stays until the scheduler has ended the job
// and its directory is removed, so a restart completes the cleanup. The probe sends the scheduler no
// queries of its own; it reads those of the daemon.

import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { ProbeCheck, ProbeResponse } from '../../../protocol/api/health.ts'
import { toHex } from '../../../protocol/base/crypto.ts'
import type { TrancheId } from '../../../protocol/base/ids.ts'
import type { HomeFacts } from '../../../protocol/rules/jobs/platform/home-facts.ts'
import { hasOwnNodes, traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { sorted } from '../../loop/tables.ts'
import type { Driver, TaskStatus } from '../../scheduler/driver.ts'
import type { JobStart, NativeDialect, NativeShell } from '../../scheduler/native/native-dialect.ts'
import { clock } from '../../system/clock.ts'
import { entropy } from '../../system/entropy.ts'
import { messageOf, Problem } from '../../system/failure.ts'
import { replaceFile } from '../../system/files.ts'
import { orTimeout } from '../../system/waiting.ts'
import type { KnownFacts } from '../facts/known-facts.ts'
import { notePackages } from '../system/published-system.ts'
import type { HostParts } from '../tranche-work.ts'
import { probeScript, surveyScript } from './script.ts'
import {
  accountsToTest,
  guestOwner,
  listedQueues,
  promisesOf,
  type ProbedSite,
} from './site-facts.ts'
import { findingsOf, surveyTargets } from './surveys.ts'
import { targetsOf, type Target } from './targets.ts'
import { openTestJob, type ServiceJob, type TestJob, type TestJobPlan } from './test-job.ts'

export interface ProbeRequest {
  readonly timeoutSeconds: number
  readonly account?: string | undefined
  /** The site's port, as `HOST:PORT`. */
  readonly addresses: readonly string[]
  /** Runs once, in place of the test jobs. */
  readonly service?: ServiceJob
}

export interface SiteProbe {
  /** The driver, for the daemon's polls. The probe reads the results of its queries. */
  readonly observed: Driver
  /** @throws Problem if a probe is running or none is possible; SchedulerFailure */
  start(request: ProbeRequest): Promise<ProbeResponse>
  /** Returns the current or last probe since the daemon started. */
  latest(kind?: RunKind): ProbeResponse | undefined
  facts(): HomeFacts
  /** Ends the probe as its deadline would. */
  cancel(): void
  stop(): Promise<void>
}

type Parts = ProbedSite &
  Pick<HostParts, 'workspace' | 'logger' | 'chargeAccount' | 'refreshCapacity'> & {
    readonly facts: KnownFacts
    readonly native: { readonly dialect: NativeDialect; readonly shell: NativeShell } | undefined
  }

type RunKind = 'probe' | 'service'

interface Run {
  readonly startedEpochMs: number
  readonly jobs: TestJob[]
  readonly ending: AbortController
  isDone: boolean
  /** Findings of all jobs together. */
  notes?: readonly ProbeCheck[]
  unexamined?: readonly string[]
}

interface Plan {
  readonly jobs: readonly TestJob[]
  /** Returns the jobs that follow once the scheduler has accepted or rejected the first ones. */
  otherJobs(): TestJob[]
  readonly start?: JobStart | undefined
}

export const probeTagsName = 'probe-jobs'
const stepMs = 250
const callMs = 60_000
/** The result is not delayed further for a scheduler that is slow to end a job. */
const cleanupWaitMs = 20_000
const cleanupRetryMs = 30_000

export function openSiteProbe(parts: Parts): SiteProbe {
  const { directory, current, driver, workspace, logger } = parts
  const stopping = new AbortController()
  const path = join(directory, probeTagsName)
  /** The jobs to clean up, with their status in the last query. */
  const stored = new Map<TrancheId, TaskStatus['kind'] | undefined>()
  let queriedMs = -Infinity
  const removals = new Set<Promise<void>>()
  let run: Run | undefined
  const last = new Map<RunKind, Run>()
  let isStarting = false
  let running: Promise<void> = readFile(path, 'utf8').then(
    (text) => void cleanUp((text.match(/^[0-9a-f]{16}$/gm) ?? []) as TrancheId[]),
    () => undefined,
  )

  const callSignal = (): AbortSignal => AbortSignal.any([stopping.signal, clock.deadline(callMs)])
  const save = async (): Promise<void> =>
    stored.size > 0
      ? replaceFile(path, [...stored.keys()].join('\n'), 0o600)
      : rm(path, { force: true })

  async function remove(tag: TrancheId): Promise<void> {
    const hasEnded = (): boolean => stored.get(tag) === 'ended'
    // A forgotten job would keep running, and count as a stray job of its account.
    if (!hasEnded() && (await driver.find(tag, callSignal())) !== undefined) {
      await driver.cancel(tag, 'all', callSignal())
      const [signal, cancelledMs] = [callSignal(), clock.monotonicMs()]
      parts.refreshCapacity()
      // The daemon may have crashed after the driver forgot the job.
      const isAbsent = (): boolean => queriedMs >= cancelledMs && stored.get(tag) === undefined
      while (!hasEnded() && !isAbsent()) await clock.sleep(stepMs, signal)
    }
    await driver.forget(tag)
    await workspace.removeTasks(tag, [0])
    stored.delete(tag)
    await save()
  }

  function cleanUp(tags: readonly TrancheId[]): Promise<unknown> {
    const persist = async (tag: TrancheId): Promise<void> => {
      if (!stored.has(tag)) stored.set(tag, undefined)
      while (stored.has(tag) && !stopping.signal.aborted) {
        await remove(tag).catch(async (error: unknown) => {
          if (stopping.signal.aborted) return
          logger.warn('cannot remove a test job yet', { tranche: tag, error: messageOf(error) })
          await clock.sleep(cleanupRetryMs, stopping.signal).catch(() => undefined)
        })
      }
    }
    const all = tags.map(persist)
    for (const one of all) {
      removals.add(one)
      void one.then(() => removals.delete(one))
    }
    return Promise.all(all)
  }

  async function perform(own: Run, { otherJobs, start }: Plan, signal: AbortSignal): Promise<void> {
    const { jobs } = own
    const advanceAll = async (): Promise<void> => {
      const added = jobs.filter(({ plan: { tag } }) => !stored.has(tag))
      for (const job of added) stored.set(job.plan.tag, undefined)
      if (added.length > 0) await save()
      for (const job of jobs) await job.advance(signal)
    }
    try {
      await advanceAll()
      jobs.push(...otherJobs())
      while (jobs.some(isOpen)) {
        await advanceAll()
        await clock.sleep(stepMs, signal)
      }
    } catch (error) {
      if (!signal.aborted) logger.error('the probe failed', { error: messageOf(error) })
    }
    own.ending.abort()
    const { unexamined, ...findings } = findingsOf(jobs, start, own.startedEpochMs)
    own.unexamined = unexamined
    try {
      if (findings.nodes.length > 0) parts.facts.keep(findings)
      const packages = jobs.flatMap((job) => job.report()?.get('packages') ?? [])
      if (own === last.get('probe') && jobs.every((job) => job.plan.isSurvey || !isOpen(job)))
        own.notes = notePackages(directory, packages)
    } catch (error) {
      own.unexamined = [`the findings cannot be stored: ${messageOf(error)}`]
    }
    await orTimeout(cleanUp(jobs.map((job) => job.plan.tag)), cleanupWaitMs)
    own.isDone = true
  }

  function latest(kind: RunKind = 'probe'): ProbeResponse | undefined {
    const shown = last.get(kind)
    if (!shown) return undefined
    const tests = shown.jobs.filter(({ plan }) => !plan.isSurvey)
    const jobs = tests
      .map((job) => job.view())
      .map((job) => ({ ...job, checks: [...job.checks, ...(shown.notes ?? [])] }))
    const hasFailed = jobs.some(({ state }) => state === 'failed')
    const result = hasFailed ? 'failed' : tests.some(isOpen) ? 'incomplete' : 'passed'
    const { startedEpochMs, isDone, unexamined = [] } = shown
    const found = isDone && kind === 'probe' && { facts: facts(), unexamined }
    return {
      site: current.self.site,
      startedEpochMs,
      state: isDone ? result : 'running',
      jobs,
      ...found,
    }
  }

  const facts = (): HomeFacts =>
    parts.facts.read(
      current.self.site,
      sorted(parts.tables, 'offers').map(([, { offer }]) => offer),
    )

  const query: Driver['query'] = async (signal) => {
    const [sinceEpochMs, sinceMs] = [clock.now(), clock.monotonicMs()]
    const observations = await driver.query(signal)
    queriedMs = sinceMs
    for (const tag of stored.keys()) stored.set(tag, undefined)
    for (const { tag, status } of stored.size > 0 ? observations : []) {
      if (!stored.has(tag as TrancheId)) continue
      stored.set(tag as TrancheId, status.kind)
      if (run?.ending.signal.aborted) continue
      run?.jobs.find((job) => job.plan.tag === tag)?.observe(status, sinceEpochMs)
    }
    return observations
  }

  return {
    observed: Object.assign(Object.create(driver) as Driver, { query }),
    latest,
    facts,
    async start(request) {
      if (isStarting || run?.isDone === false)
        throw new Problem('locked', 'another probe is running; try again when it has ended')
      isStarting = true
      const plan = await running
        .then(() => planJobs(parts, request, callSignal()))
        .finally(() => (isStarting = false))
      run = {
        startedEpochMs: clock.now(),
        jobs: [...plan.jobs],
        ending: new AbortController(),
        isDone: false,
      }
      const deadline = clock.deadline(request.timeoutSeconds * 1000)
      running = perform(run, plan, AbortSignal.any([stopping.signal, run.ending.signal, deadline]))
      const kind = request.service ? 'service' : 'probe'
      last.set(kind, run)
      return latest(kind)!
    },
    cancel: () => run?.ending.abort(),
    async stop() {
      stopping.abort(new Error('the daemon is stopping'))
      await running
      await Promise.all(removals)
    },
  }
}

async function planJobs(
  parts: Parts,
  { account, addresses, service }: ProbeRequest,
  signal: AbortSignal,
): Promise<Plan> {
  const { current, driver, native, logger } = parts
  if (!hasOwnNodes(driver.kind))
    throw new Problem('scheduler', `${traitsOf(driver.kind).title} has no nodes to probe`)
  const accounts = accountsToTest(parts, account)
  const capacity = await driver.capacity(signal)
  const site = await promisesOf(parts, capacity)
  const script = probeScript({
    programs: site.platform.programs ?? [],
    cvmfs: site.platform.cvmfs ?? [],
    triesContainers: site.isBatch,
    program: site.program,
    addresses: addresses.slice(0, 4),
    keyPath: parts.keyPath,
  })
  const owner = guestOwner(parts)
  const chargeAccount = parts.chargeAccount?.(owner)
  const guestCores = current.config.guests?.cores || Infinity
  const jobFor = (
    target: Target,
    accountName: string | undefined,
    more: Partial<TestJobPlan> | undefined = service,
  ): TestJob => {
    const terms = {
      owner: { user: owner.user, home: current.self.site },
      ...(chargeAccount !== undefined && { chargeAccount }),
      // Only local jobs can be larger.
      ...(target.resources.coresPerTask <= guestCores && { guest: true as const }),
    }
    const tag = toHex(entropy.randomBytes(8)) as TrancheId
    return openTestJob(parts, { tag, target, accountName, site, script, terms, ...more })
  }
  const jobs = targetsOf(capacity, listedQueues(parts)).map((one) => jobFor(one, accounts[0]))
  if (service) {
    const cost = ({ plan: { target } }: TestJob) =>
      target.obstacle ? Number.MAX_VALUE : costOf(target) / target.resources.walltimeSeconds
    return { jobs: jobs.toSorted((a, b) => cost(a) - cost(b)).slice(0, 1), otherJobs: () => [] }
  }
  const start = await native?.dialect.jobStart?.(native.shell, signal).catch((error: unknown) => {
    logger.warn('cannot find the prologs', { error: messageOf(error) })
    return undefined
  })
  /** The other accounts take the cheapest request that the scheduler has accepted. */
  const otherJobs = (): TestJob[] => {
    const accepted = jobs
      .filter((job) => job.view().state !== 'failed')
      .map((job) => job.plan.target)
      .toSorted((a, b) => costOf(a) - costOf(b))
    const [target] = accepted
    const survey = { script: surveyScript, isSurvey: true } as const
    const others = target ? accounts.slice(1) : []
    return [
      ...others.map((name) => jobFor({ ...target!, name: `account ${name}` }, name)),
      ...surveyTargets(capacity, accepted, start).map((one) => jobFor(one, accounts[0], survey)),
    ]
  }
  return { jobs, otherJobs, start }
}

function isOpen(job: TestJob): boolean {
  const { state } = job.view()
  return state === 'queued' || state === 'running'
}

function costOf({ resources: { gpusPerTask = 0, coresPerTask, walltimeSeconds } }: Target): number {
  return (coresPerTask + 1_000 * gpusPerTask) * walltimeSeconds
}
