// The driver of a gateway site: runs each task as a job of another federation. See README.md.
//
// Invariants: a tranche is stored before its first job is submitted, and a job is looked up by its
// name before it is submitted again [FED-2]. A task ends only when the other federation reports the
// end of its job, and only after its results are in the task's directory.

import { statfs } from 'node:fs/promises'
import { join } from 'node:path'
import * as v from 'valibot'
import { routeRequest, type QueryOf } from '../../../protocol/api/route-request.ts'
import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'
import type { LiveMetrics } from '../../../protocol/rules/jobs/metrics/task-metrics.ts'
import { clock, type Timer } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import type { Capacity } from '../capacity.ts'
import {
  SchedulerFailure,
  type ControlAction,
  type ControlRefusal,
  type Driver,
  type DriverFindings,
  type EndedTask,
  type Observation,
  type SiteFacts,
  type Submission,
  type SubmitRefusal,
  type TaskRun,
  type TaskStatus,
} from '../driver.ts'
import { noScheduler } from '../no-scheduler.ts'
import { trancheStore, type StoredTranche, type TrancheStore } from '../tranche-store.ts'
import { capacityOf, usableSites, whyUnusable } from './capacity.ts'
import { Client, Rejected } from './client.ts'
import { gatewayFindings, type RemoteAccount } from './findings.ts'
import { uploadInputs } from './inputs.ts'
import { endOf, jobName, jobRequest, unstarted, whyUnsupported, type Terms } from './job.ts'
import { metricsReader, type MetricsReader } from './metrics.ts'
import * as responses from './responses.ts'
import { copyLogs, copyResults, type Copy, type LogPositions } from './results.ts'

export interface FederationConfig extends Terms {
  readonly stateDirectory: string
  readonly tokenPath: string
  /** The value of `network.proxy`, which may contain a password. */
  readonly proxy: string
  /** The id of the gateway site's own federation. */
  readonly federation: string
  readonly resultBytesMax: (freeBytes: number) => number
  /** Interval between queries while tasks are open. */
  readonly pollMs: number
}

/** The stored state of a task. */
interface TaskNote {
  /** A job may exist, even if `job` is absent. */
  isSent?: true
  job?: string
  isCancelled?: true
  ended?: EndedTask
}

type Tranche = StoredTranche<{
  /** `USER@SITE` of the token. */
  readonly account: string
  readonly tasks: Record<number, TaskNote>
}>

interface Task extends TaskRun {
  readonly tranche: Tranche
  readonly note: TaskNote
  status: TaskStatus
  readonly logs: LogPositions
  logsCopiedMs: number
  /** The operation in progress. A task has at most one. */
  work?: Promise<unknown> | undefined
  /** Why the last operation in the background has failed. */
  error?: string | undefined
}

/** The limit of a token, and of one page of the job list. */
const openJobsMax = 1_000
const refreshesMax = 8
const logCopiesPerQuery = 4
const logCopyMs = 10_000
const refreshMs = 6 * 3_600_000

export class FederationDriver implements Driver {
  readonly kind = 'federation'
  readonly abilities = {
    ...noScheduler.abilities,
    hold: true,
    accounting: true,
    gpus: true,
  }
  readonly #config: FederationConfig
  readonly #client: Client
  readonly #readMetrics: MetricsReader
  readonly #tranches = new Map<string, readonly Task[]>()
  readonly #listeners: (() => void)[] = []
  readonly #stopping = new AbortController()
  #store: TrancheStore<Tranche['note']> | undefined
  #timer: Timer | undefined
  /** As of the last `capacity`. */
  #remoteAccount: RemoteAccount | undefined
  #sequence = 0
  #refreshes = 0

  constructor(config: FederationConfig) {
    this.#config = config
    this.#client = new Client(config.tokenPath, config.proxy)
    this.#readMetrics = metricsReader(this.#client)
  }

  async start(): Promise<void> {
    this.#store = trancheStore(join(this.#config.stateDirectory, 'tranches'))
    for (const tranche of this.#store.load()) this.#add(tranche)
    this.#timer = clock.every(this.#config.pollMs, () => {
      if (this.#open().length > 0) this.#hint()
    })
  }

  async stop(): Promise<void> {
    this.#timer?.stop()
    this.#stopping.abort(new Error('the driver is stopping'))
    await Promise.allSettled([...this.#tranches.values()].flat().flatMap(({ work }) => work ?? []))
    this.#client.close()
  }

  async capacity(signal: AbortSignal): Promise<Capacity> {
    const sites = await this.#sites(signal)
    const capacity = capacityOf(sites.ok ? sites.value : [])
    const reasons = [
      ...(sites.ok ? [] : [sites.refusal]),
      ...this.#open().flatMap(({ error }) => error ?? []),
    ]
    return { ...capacity, ...(reasons.length > 0 && { reasons: [...new Set(reasons)] }) }
  }

  async findings(site: SiteFacts): Promise<DriverFindings> {
    return gatewayFindings(this.#remoteAccount, site, clock.now())
  }

  async submit(
    submission: Submission,
    signal: AbortSignal,
  ): Promise<Outcome<{ readonly localId: string }, SubmitRefusal>> {
    const { tag } = submission
    const unsupported = whyUnsupported(submission)
    if (unsupported) return refuse(unsupported)
    const sites = await this.#sites(signal)
    const account = await this.#account()
    if (!this.#tranches.has(tag)) {
      if (!sites.ok) return refuse({ reason: 'full', words: sites.refusal })
      if (this.#open().length + submission.tasks.length > openJobsMax) {
        return refuse({ reason: 'full', words: `a gateway site runs at most ${openJobsMax} tasks` })
      }
      const tranche = { sequence: this.#sequence + 1, submission, note: { account, tasks: {} } }
      this.#store!.save(tranche)
      this.#add(tranche)
    }
    const tasks = this.#tranches.get(tag)!
    let refusal: SubmitRefusal | undefined
    for (const task of tasks) {
      await this.#exclusively(task, async () => {
        await this.#lookUp(task, signal)
        if (task.note.job !== undefined || task.note.ended) return
        if (task.note.isCancelled) return this.#end(task, unstarted('cancelled', '', clock.now()))
        refusal ??= sites.ok
          ? await this.#submitTask(task, sites.value, signal)
          : { reason: 'full', words: sites.refusal }
        // Once a task has a job, the tranche cannot be refused, so the home gets the others back.
        if (refusal && tasks.some(({ note }) => note.job !== undefined)) {
          this.#end(task, unstarted('stopped', refusal.words, clock.now()))
        }
      })
    }
    this.#hint()
    if (!refusal || tasks.some(({ note }) => note.job !== undefined)) return ok({ localId: tag })
    await this.forget(tag)
    return refuse(refusal)
  }

  async find(tag: string, signal: AbortSignal): Promise<string | undefined> {
    if (signal.aborted) throw new SchedulerFailure('aborted', 'the call was aborted')
    return this.#tranches.has(tag) ? tag : undefined
  }

  async query(signal: AbortSignal): Promise<readonly Observation[]> {
    await this.#account()
    const listed = await this.#list({ state: 'open', like: '*@*', limit: openJobsMax }, signal)
    const open = new Map(listed.map((summary) => [summary.job, summary]))
    let logCopies = logCopiesPerQuery
    for (const task of this.#open().toSorted((a, b) => a.logsCopiedMs - b.logsCopiedMs)) {
      const { job, isCancelled } = task.note
      if (task.work || (job === undefined && !isCancelled)) continue
      const summary = open.get(job ?? '')
      const hasStarted = summary && summary.tasks.running + summary.tasks.returning > 0
      if (summary && !hasStarted && !isCancelled) {
        const held = summary.state === 'held' && { held: true as const }
        task.status = { kind: 'queued', words: summary.note, ...held }
      } else if (!summary || isCancelled || task.status.kind === 'queued' || logCopies-- > 0) {
        this.#refreshInBackground(task)
      }
    }
    return [...this.#tranches].flatMap(([tag, tasks]) =>
      tasks.map(({ taskIndex, status }) => ({ tag, taskIndex, status })),
    )
  }

  async metrics(tag: string, index: number, signal: AbortSignal): Promise<LiveMetrics | undefined> {
    const [task] = this.#select(tag, [index])
    const job = task?.status.kind === 'running' ? task.note.job : undefined
    return job === undefined ? undefined : await this.#readMetrics(job, signal)
  }

  /** The request is stored, so it reaches the other federation after an outage or a restart. */
  async cancel(tag: string, taskIndexes: readonly number[] | 'all'): Promise<void> {
    const tasks = this.#select(tag, taskIndexes)
    for (const { note } of tasks) note.isCancelled = true
    if (tasks[0]) this.#save(tasks[0])
    for (const task of tasks) this.#refreshInBackground(task)
  }

  async control(
    tag: string,
    taskIndexes: readonly number[] | 'all',
    { kind }: ControlAction,
    signal: AbortSignal,
  ): Promise<Outcome<undefined, ControlRefusal>> {
    if (kind !== 'hold' && kind !== 'release') {
      return refuse({ reason: 'unable', words: `a gateway site cannot ${kind} tasks` })
    }
    try {
      for (const { note, status } of this.#select(tag, taskIndexes)) {
        if (note.job === undefined || status.kind !== 'queued') continue
        await this.#control(note.job, kind, signal)
      }
    } catch (error) {
      if (error instanceof Rejected) return refuse({ reason: 'refused', words: error.message })
      throw error
    }
    this.#hint()
    return ok(undefined)
  }

  async forget(tag: string): Promise<void> {
    const tasks = this.#tranches.get(tag) ?? []
    this.#tranches.delete(tag)
    // The caller deletes the directories next.
    await Promise.allSettled(tasks.flatMap(({ work }) => work ?? []))
    this.#store?.remove(tag)
  }

  onHint(listener: () => void): void {
    this.#listeners.push(listener)
  }

  /** Only the account that has submitted a job can tell whether it still exists. */
  async #account(): Promise<string> {
    const account = await this.#client.account()
    const other = this.#open().find(({ tranche }) => tranche.note.account !== account)
    if (!other) return account
    throw new SchedulerFailure(
      'missing',
      `the token is for ${account}, but unfinished tasks need one for ${other.tranche.note.account}`,
    )
  }

  /** Returns the sites that may run tasks, or why there are none. */
  async #sites(signal: AbortSignal): Promise<Outcome<readonly responses.Offer[], string>> {
    const { federation, require, coreHourMax } = this.#config
    const name = await this.#account()
    const query = require === '' ? {} : { where: require }
    const [info, { token }, offers] = await Promise.all([
      this.#client.json(routeRequest('GET /v1/info'), responses.infoSchema, signal),
      this.#client.json(routeRequest('GET /v1/account'), responses.accountSchema, signal),
      this.#client.json(routeRequest('GET /v1/offers', { query }), responses.offersSchema, signal),
    ])
    const sites = usableSites(offers, coreHourMax)
    const problem = whyUnusable(name, token, { isOwn: info.federation === federation, sites })
    const { scope: _, ...budget } = token
    this.#remoteAccount = { name, federation: info.federationName, ...budget }
    return problem === undefined ? ok(sites) : refuse(problem)
  }

  async #submitTask(
    task: Task,
    offers: readonly responses.Offer[],
    signal: AbortSignal,
  ): Promise<SubmitRefusal | undefined> {
    const { submission } = task.tranche
    try {
      const tree = await uploadInputs(this.#client, submission, task, signal)
      const sites = offers.map(({ site }) => site)
      const body = jobRequest(submission, task.taskIndex, { ...this.#config, tree, sites })
      task.note.isSent = true
      this.#save(task)
      const call = routeRequest('POST /v1/jobs', { body })
      const { job, obstacle } = await this.#client.json(call, responses.submittedSchema, signal)
      if (obstacle) {
        await this.#control(job, 'cancel', signal)
        return { reason: 'tooLarge', words: `in the other federation, the job ${obstacle.detail}` }
      }
      task.note.job = job
      this.#save(task)
      return undefined
    } catch (error) {
      if (!(error instanceof Rejected)) throw error
      // A `conflict` may mean that an earlier request has created the job after all.
      await this.#lookUp(task, signal)
      if (task.note.job !== undefined) return undefined
      const isTemporary = error.code === 'conflict'
      const reason = isTemporary ? 'full' : error.code === 'not_allowed' ? 'refused' : 'tooLarge'
      return { reason, words: error.message }
    }
  }

  /** Finds the job of a submission whose response was lost. */
  async #lookUp(task: Task, signal: AbortSignal): Promise<void> {
    const { note, tranche, taskIndex } = task
    if (!note.isSent || note.job !== undefined) return
    const name = jobName(this.#config.site, tranche.submission.tag, taskIndex)
    const listed = await this.#list({ state: 'all', name }, signal)
    const found = listed.find((summary) => summary.name === name)
    if (!found) return
    note.job = found.job
    this.#save(task)
  }

  /** A download may take longer than a query. A task that is skipped waits for the next query. */
  #refreshInBackground(task: Task): void {
    if (task.work || this.#refreshes >= refreshesMax) return
    this.#refreshes++
    const signal = AbortSignal.any([this.#stopping.signal, clock.deadline(refreshMs)])
    const before = task.status.kind
    void this.#exclusively(task, () => this.#refresh(task, signal))
      .then(
        () => (task.error = undefined),
        (error: unknown) => (task.error = `cannot update a task: ${messageOf(error)}`),
      )
      .then(() => {
        this.#refreshes--
        if (task.status.kind !== before) this.#hint()
      })
  }

  async #refresh(task: Task, signal: AbortSignal): Promise<void> {
    await this.#account()
    await this.#lookUp(task, signal)
    const { job, isCancelled = false } = task.note
    if (job === undefined) return this.#end(task, unstarted('cancelled', '', clock.now()))
    const call = routeRequest('GET /v1/jobs/:id', { id: job })
    const detail = await this.#client.json(call, responses.detailSchema, signal).catch((error) => {
      if (error instanceof Rejected && error.code === 'not_found') return undefined
      throw error
    })
    if (!detail) {
      const words = `the other federation no longer has job ${job}`
      return this.#end(task, unstarted('lost', words, clock.now()))
    }
    const { directory } = task
    const disk = await statfs(directory).catch(() => undefined)
    // The spool needs the other half, to collect the copy.
    const bytesMax = this.#config.resultBytesMax(disk ? (disk.bavail * disk.bsize) / 2 : 0)
    const copy: Copy = { client: this.#client, job, directory, bytesMax, signal }
    const ended = endOf(detail, { isCancelled, last: task.status, nowEpochMs: clock.now() })
    if (ended) {
      if (ended.exitCode === -1) return this.#end(task, ended)
      const isComplete = task.tranche.submission.outputs !== undefined
      const isCopied = await copyResults(copy, detail, isComplete)
      return this.#end(task, isCopied || ended.exitCode !== 0 ? ended : { ...ended, exitCode: 1 })
    }
    const startedEpochMs = detail.taskRows[0]?.startedEpochMs
    task.logsCopiedMs = clock.monotonicMs()
    if (startedEpochMs !== undefined) {
      task.status = { kind: 'running', startedEpochMs }
      // Endless output must not delay a cancellation. The next copy continues where this one ends.
      const brief = AbortSignal.any([signal, clock.deadline(logCopyMs)])
      await copyLogs({ ...copy, signal: brief }, task.logs).catch(() => undefined)
    }
    if (task.note.isCancelled) await this.#control(job, 'cancel', signal)
  }

  async #exclusively(task: Task, operation: () => Promise<void>): Promise<void> {
    while (task.work) await task.work
    const done = operation()
    task.work = done.catch(() => undefined).then(() => (task.work = undefined))
    await task.work
    return done
  }

  #list(query: QueryOf<'GET /v1/jobs'>, signal: AbortSignal): Promise<responses.Summary[]> {
    return this.#client.json(
      routeRequest('GET /v1/jobs', { query }),
      responses.summariesSchema,
      signal,
    )
  }

  async #control(
    id: string,
    verb: 'cancel' | 'hold' | 'release',
    signal: AbortSignal,
  ): Promise<void> {
    const request = routeRequest(`POST /v1/jobs/:id/${verb}`, { id, body: {} })
    await this.#client.json(request, v.unknown(), signal)
  }

  #add(tranche: Tranche): void {
    this.#sequence = tranche.sequence
    const tasks = tranche.submission.tasks.map((run): Task => {
      const note = (tranche.note.tasks[run.taskIndex] ??= {})
      const status = note.ended ?? { kind: 'queued' }
      return { ...run, tranche, note, status, logs: new Map(), logsCopiedMs: 0 }
    })
    this.#tranches.set(tranche.submission.tag, tasks)
  }

  #end(task: Task, ended: EndedTask): void {
    task.note.ended = ended
    this.#save(task)
    task.status = ended
  }

  #save({ tranche }: Task): void {
    if (this.#tranches.has(tranche.submission.tag)) this.#store!.save(tranche)
  }

  #open(): Task[] {
    return [...this.#tranches.values()].flat().filter(({ note }) => !note.ended)
  }

  #select(tag: string, taskIndexes: readonly number[] | 'all'): Task[] {
    return (this.#tranches.get(tag) ?? []).filter(
      ({ taskIndex, note }) =>
        !note.ended && (taskIndexes === 'all' || taskIndexes.includes(taskIndex)),
    )
  }

  #hint(): void {
    for (const listener of this.#listeners) listener()
  }
}
