// The engine under every driver of a command-line scheduler. What differs between schedulers is in
// their dialects.
//
// Invariants: a tranche is stored before it is submitted, and looked up before it is submitted
// again. A job is ours only if both its name and its id fit. Output that is missing or cannot be
// read is a SchedulerFailure, and changes no task. One query gets the state of all tasks.

import { mkdirSync, watch } from 'node:fs'
import { userInfo } from 'node:os'
import { join } from 'node:path'
import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'
import {
  SchedulerFailure,
  type Abilities,
  type Capacity,
  type ControlRefusal,
  type ControlVerb,
  type Driver,
  type DriverKind,
  type Entered,
  type NamedQueue,
  type Observation,
  type Submission,
  type SubmitRefusal,
} from '../driver.ts'
import { seenAtFault } from '../processes/sandbox.ts'
import { openStarter } from '../processes/starter.ts'
import { readStart } from '../processes/task-records.ts'
import { faultOf, trancheStore } from '../tranche-store.ts'
import { controlCan, isSuited, leaveNote, noteFor, suiting, takeNoteBack } from './control.ts'
import type { BatchShell, JobScript, SchedulerDialect, Target } from './dialect.ts'
import { enterBatchTask } from './enter.ts'
import { beginNoFurther, followJobs, lockTasks, rowsOfTasks } from './job-of-task.ts'
import { batchScript } from './job-script.ts'
import { fittingQueues, modelHere, queuesOf } from './limits.ts'
import { accountingPauseMsMin, poll } from './poll.ts'
import { sharingAnswers, watchRecords } from './query-batching.ts'
import { placeRows } from './rows.ts'
import { batchShell, type ShellConfig } from './shell.ts'
import { handIn } from './submit.ts'
import { batchTasks, haveBegun, isAlive, type BatchTask } from './task-state.ts'
import {
  askRows,
  endJobs,
  remember,
  restored,
  targetOf,
  usersOf,
  type Note,
  type Scheduler,
  type Session,
  type Tranche,
} from './tranches.ts'

export interface BatchConfig extends ShellConfig {
  /** An absolute path. Only this driver uses it. */
  readonly stateDirectory: string
  /**
   * Whether jobs may use bubblewrap on every compute node; false when left out. With it, a task can
   * see its directory under the path where it was submitted from.
   */
  readonly bubblewrap?: boolean
  /** Between SIGTERM and SIGKILL at the end of a walltime; 10 when left out. */
  readonly graceSeconds?: number
  /**
   * For so long after its start, a job of an array begins further tasks of the array; 0 when left
   * out. The scheduler is asked for that much more time.
   */
  readonly worklifeSeconds?: number
}

export class BatchDriver implements Driver {
  readonly kind: DriverKind
  readonly abilities: Abilities
  readonly #dialect: SchedulerDialect
  readonly #config: BatchConfig
  readonly #starter = openStarter()
  readonly #shell: BatchShell
  readonly #scheduler: Scheduler
  readonly #listeners: (() => void)[] = []
  #session: Session | undefined
  /** Of the queues that `lookAt` has named. */
  #named: readonly { readonly name: string; readonly dialect: SchedulerDialect }[] = []
  readonly lookAt?: (queues: readonly string[]) => void

  /** @param forQueue the same with this queue as the one where tasks go; absent: there are none */
  constructor(
    dialect: SchedulerDialect,
    config: BatchConfig,
    forQueue?: (queue: string) => SchedulerDialect,
  ) {
    if (forQueue) {
      this.lookAt = (queues) => {
        this.#named = queues.map((name) => ({ name, dialect: forQueue(name) }))
      }
    }
    this.kind = dialect.kind
    this.abilities = { ...dialect.abilities, seenAt: config.bubblewrap ?? false }
    this.#dialect = dialect
    this.#config = config
    this.#shell = batchShell(config, dialect.environment, this.#starter.run)
    this.#scheduler = { dialect, shell: this.#shell, user: userInfo().username }
  }

  /** Works before the scheduler can be reached. */
  async start(): Promise<void> {
    if (this.#session) return
    const store = trancheStore<Note>(join(this.#config.stateDirectory, 'tranches'))
    const session: Session = {
      store,
      tranches: new Map(),
      submitting: new Map(),
      sequence: 0,
      capacity: undefined,
      hints: undefined,
      stopping: new AbortController(),
      accounting: undefined,
      accountingNotBeforeEpochMs: 0,
      accountingPauseMs: accountingPauseMsMin,
    }
    for (const stored of store.load()) {
      session.sequence = Math.max(session.sequence, stored.sequence)
      session.tranches.set(stored.submission.tag, restored(stored))
    }
    mkdirSync(this.#hintDirectory, { recursive: true })
    try {
      session.hints = watch(this.#hintDirectory, () => this.#hint(session))
      session.hints.on('error', () => session.hints?.close())
    } catch {
      // This machine has no file watches left. The regular queries are enough.
    }
    watchRecords(session, () => this.#hint(session))
    this.#session = session
  }

  async stop(): Promise<void> {
    this.#session?.hints?.close()
    this.#session?.stopping.abort()
    this.#session = undefined
    this.#starter.close()
  }

  async capacity(signal: AbortSignal): Promise<Capacity> {
    const session = this.#ready(signal)
    const shell = sharingAnswers(this.#shell)
    const seen = await this.#dialect.capacity(shell, signal)
    const named: NamedQueue[] = []
    for (const { name, dialect } of this.#named) {
      named.push({ name, capacity: await dialect.capacity(shell, signal) })
    }
    session.capacity = named.length === 0 ? seen : { ...seen, named }
    return session.capacity
  }

  async submit(
    submission: Submission,
    signal: AbortSignal,
  ): Promise<Outcome<{ readonly localId: string }, SubmitRefusal>> {
    const session = this.#ready(signal)
    const { tag } = submission
    const already = session.submitting.get(tag)
    if (already) return await already
    const submitted = this.#submitOnce(session, submission, signal).finally(() =>
      session.submitting.delete(tag),
    )
    session.submitting.set(tag, submitted)
    return await submitted
  }

  async find(tag: string, signal: AbortSignal): Promise<string | undefined> {
    const session = this.#ready(signal)
    const tranche = session.tranches.get(tag)
    if (tranche?.jobId !== undefined) return tranche.jobId
    // A lost answer may have led to two jobs. Start records let each task run in only one of them,
    // and the first one counts as the submission.
    const users = usersOf(this.#scheduler, session)
    const found = this.#dialect.find
      ? await this.#dialect.find(this.#shell, { tag, users }, signal)
      : (await askRows(this.#scheduler, session, signal, tag))
          .map((row) => row.jobId)
          .toSorted(byNumber)
    const jobId = found[0] ?? claimedBy(tranche)
    if (tranche && jobId !== undefined) remember(session, tranche, jobId)
    return jobId
  }

  async query(signal: AbortSignal): Promise<readonly Observation[]> {
    return await poll(this.#scheduler, this.#ready(signal), signal)
  }

  async cancel(
    tag: string,
    taskIndexes: readonly number[] | 'all',
    signal: AbortSignal,
  ): Promise<void> {
    const session = this.#ready(signal)
    const tranche = session.tranches.get(tag)
    if (!tranche) return
    const jobId = await this.find(tag, signal)
    if (jobId === undefined) return
    const wanted = unended(tranche, taskIndexes)
    if (wanted.length === 0) return
    for (const task of wanted) task.cancelled = true
    remember(session, tranche, jobId)
    // Only jobs that are alive, and still ours by name: schedulers use ids again.
    const rows = await askRows(this.#scheduler, session, signal, tag)
    const places = placeRows(rows, jobId, tranche.tasks.length)
    const alive = [...places].filter(([, { phase }]) => isAlive(phase)).map(([place]) => place)
    const isWhole = wanted.length === unended(tranche, 'all').length
    const jobs = isWhole ? alive : await this.#jobsToEnd(tranche, wanted, signal)
    const positions = jobs.filter((place) => alive.includes(place))
    if (positions.length === 0) return
    const meant = positions.length === alive.length ? 'all' : positions
    await endJobs(this.#scheduler, { tranche, jobId, positions: meant }, signal)
    this.#hint(session)
  }

  /** The jobs to end. Tasks that have not started are locked first, so that no job starts them. */
  async #jobsToEnd(
    { submission: { account }, tasks: all, worklifeSeconds }: Tranche,
    wanted: readonly BatchTask[],
    signal: AbortSignal,
  ): Promise<number[]> {
    if (worklifeSeconds === 0) return wanted.map(({ position }) => position)
    const shell = this.#shell
    const locked = await lockTasks(shell, { tasks: wanted, state: 'cancelled', account }, signal)
    const others = wanted.filter((task) => !locked.includes(task))
    const running = await beginNoFurther(shell, { all, tasks: others, account }, signal)
    return [
      ...locked.map(({ position }) => position),
      ...running.map(({ jobPosition }) => jobPosition),
    ]
  }

  async enter(
    tag: string,
    taskIndex: number,
    signal: AbortSignal,
  ): Promise<Outcome<Entered, ControlRefusal>> {
    const tranche = this.#ready(signal).tranches.get(tag)
    const jobId = tranche && (await this.find(tag, signal))
    const task = tranche?.tasks.find((one) => one.taskIndex === taskIndex)
    if (!tranche || jobId === undefined || !task) {
      return refuse({ reason: 'state', words: 'no such task is here' })
    }
    const { submission } = tranche
    const at = { dialect: this.#dialect, shell: this.#shell }
    return enterBatchTask(at, { submission, task, jobId }, signal)
  }

  async control(
    tag: string,
    taskIndexes: readonly number[] | 'all',
    verb: ControlVerb,
    signal: AbortSignal,
  ): Promise<Outcome<undefined, ControlRefusal>> {
    const session = this.#ready(signal)
    const refusal = controlCan(this.#dialect, verb)
    if (refusal) return refuse(refusal)
    const tranche = session.tranches.get(tag)
    const jobId = tranche && (await this.find(tag, signal))
    if (!tranche || jobId === undefined) return ok(undefined)
    const wanted = unended(tranche, taskIndexes)
    if (wanted.length === 0) return ok(undefined)
    const rows = await askRows(this.#scheduler, session, signal, tag)
    const places = placeRows(rows, jobId, tranche.tasks.length)
    const { account } = tranche.submission
    const shared = tranche.worklifeSeconds > 0
    if (shared) followJobs(tranche.tasks, places)
    const suited = suiting(verb, wanted, rowsOfTasks(tranche.tasks, places))
    if (!suited.ok) return suited
    let tasks: readonly BatchTask[] = tranche.tasks.filter(({ position }) =>
      suited.value.includes(position),
    )
    if (verb.kind !== 'hold' && verb.kind !== 'release') await haveBegun(tasks, signal)
    if (shared) tasks = await this.#secure(tranche, tasks, verb, signal)
    if (tasks.length === 0) return ok(undefined)
    const positions = tasks.map(({ jobPosition }) => jobPosition)
    const bases = tasks.map(({ base }) => base)
    const note = noteFor(verb)
    if (note) await leaveNote(this.#shell, bases, note, account, signal)
    const all = [...places].every(
      ([place, { phase }]) => !isAlive(phase) || positions.includes(place),
    )
    const target = targetOf(tranche, jobId, all ? 'all' : positions)
    const allSuited = [...places].every(
      ([place, { phase }]) => !isSuited(verb, phase) || positions.includes(place),
    )
    const meant: Target = { ...target, ...(allSuited ? { allSuited } : {}) }
    for (const command of this.#dialect.control(verb, meant)) {
      const result = await this.#shell.run({ ...command, account }, signal)
      const said = this.#dialect.readControlled(verb, result)
      if (!said) continue
      if (note) await takeNoteBack(this.#shell, bases, note, account, signal)
      return refuse(said)
    }
    this.#hint(session)
    return ok(undefined)
  }

  /**
   * Makes sure that no other job of the tranche undoes the verb. Returns the tasks that it still
   * applies to.
   */
  async #secure(
    { submission: { account }, tasks: all }: Tranche,
    tasks: readonly BatchTask[],
    { kind }: ControlVerb,
    signal: AbortSignal,
  ): Promise<readonly BatchTask[]> {
    const shell = this.#shell
    if (kind === 'hold') return await lockTasks(shell, { tasks, state: 'held', account }, signal)
    if (kind === 'release') return tasks
    return await beginNoFurther(shell, { all, tasks, account }, signal)
  }

  async forget(tag: string): Promise<void> {
    const session = this.#session
    session?.store.remove(tag)
    session?.tranches.delete(tag)
  }

  onHint(listener: () => void): void {
    this.#listeners.push(listener)
  }

  get #hintDirectory(): string {
    return join(this.#config.stateDirectory, 'hints')
  }

  #ready(signal: AbortSignal): Session {
    if (signal.aborted) throw new SchedulerFailure('aborted', 'the caller gave up', signal.reason)
    if (this.#session) return this.#session
    throw new SchedulerFailure('stopped', `the driver of ${this.#dialect.title} is not started`)
  }

  #hint(session: Session): void {
    if (this.#session !== session) return
    for (const listener of this.#listeners) listener()
  }

  async #submitOnce(
    session: Session,
    submission: Submission,
    signal: AbortSignal,
  ): Promise<Outcome<{ readonly localId: string }, SubmitRefusal>> {
    const { tag } = submission
    const fault = faultOf(submission) ?? this.#viewFault(submission)
    if (fault) return refuse({ reason: 'refused', words: fault })
    const known = session.tranches.get(tag)
    if (known) {
      const localId = await this.find(tag, signal)
      if (localId !== undefined) return ok({ localId })
    }
    const never = await this.#couldNeverRun(session, submission, signal)
    if (never) return refuse(never)
    const tranche: Tranche = known ?? {
      sequence: ++session.sequence,
      submission,
      tasks: batchTasks(submission),
      jobId: undefined,
      worklifeSeconds: this.#worklifeOf(session, submission),
      hasIdleJobs: false,
    }
    remember(session, tranche, undefined)
    session.tranches.set(tag, tranche)
    const script = await this.#script(tranche, signal)
    const capacity = capacityFor(submission, session.capacity)
    const queues = capacity && fittingQueues(submission, capacity, this.#dialect.queue)
    const { account, resources } = submission
    const walltimeSeconds = resources.walltimeSeconds + tranche.worklifeSeconds
    const { gpuModel, ...others } = resources
    const model = modelHere(gpuModel, capacity?.gpuModels)
    const asked: Submission = {
      ...submission,
      resources: { ...others, walltimeSeconds, ...(model !== undefined && { gpuModel: model }) },
      ...(queues && { queue: queues.map(({ name }) => name).join(',') }),
    }
    const environment = this.#dialect.submitEnvironment
    const command = { environment, ...this.#dialect.submit(asked, script), account }
    const answer = await handIn(
      this.#scheduler,
      {
        command,
        tasks: tranche.tasks,
        find: () => this.find(tag, signal),
      },
      signal,
    )
    if (!answer.ok) {
      await this.forget(tag)
      return answer
    }
    remember(session, tranche, answer.value.jobId)
    this.#hint(session)
    return ok({ localId: answer.value.jobId })
  }

  /** As much as the longest queue allows. Jobs of several nodes run one task each. */
  #worklifeOf(session: Session, submission: Submission): number {
    const { tasks, resources } = submission
    const capacity = capacityFor(submission, session.capacity)
    if (tasks.length === 1 || (resources.chunks ?? []).length > 0) return 0
    const fitting = capacity && fittingQueues(submission, capacity, this.#dialect.queue)
    const queues =
      fitting ?? (capacity && queuesOf(submission, capacity, this.#dialect.queue)) ?? []
    const limits = queues.map((queue) => queue.walltimeSecondsMax)
    // A job that is submitted to several queues has to be within the limits of each.
    const longest = fitting ? Math.min(...limits) : Math.max(0, ...limits)
    const room = longest - resources.walltimeSeconds
    return Math.max(0, Math.min(this.#config.worklifeSeconds ?? 0, room))
  }

  async #script(
    { submission, tasks, worklifeSeconds }: Tranche,
    signal: AbortSignal,
  ): Promise<JobScript> {
    const text = batchScript(submission, this.#dialect.script, {
      graceSeconds: this.#config.graceSeconds ?? 10,
      hintPath: join(this.#hintDirectory, 'hint'),
      worklifeSeconds,
    })
    const base = tasks[0]?.base ?? ''
    const path = `${base}.sh`
    if (this.#dialect.scriptFile) {
      const note = { ending: 'sh', text } as const
      await leaveNote(this.#shell, [base], note, submission.account, signal)
    }
    return { text, path }
  }

  #viewFault({ seenAt }: Submission): string | undefined {
    if (seenAt === undefined) return undefined
    return this.abilities.seenAt
      ? seenAtFault(seenAt)
      : 'expected no path to show the directory under: scheduler.bubblewrap is not set'
  }

  /** Most schedulers accept a job over their limits, and let it wait for ever. */
  async #couldNeverRun(
    session: Session,
    submission: Submission,
    signal: AbortSignal,
  ): Promise<SubmitRefusal | undefined> {
    const seen = session.capacity ?? (await this.capacity(signal))
    const capacity = capacityFor(submission, seen) ?? seen
    const refusal = this.#dialect.refuse?.(submission, capacity)
    if (refusal) return refusal
    const asked = queuesOf(submission, capacity, this.#dialect.queue)
    const most = Math.max(0, ...asked.map((queue) => queue.walltimeSecondsMax))
    const came = submission.resources.walltimeSeconds
    if (asked.length === 0 || came <= most) return undefined
    const words = `expected at most ${most} seconds of walltime, got ${came}; ask for less`
    return { reason: 'tooLarge', words }
  }
}

/** What there is for a submission: that of the queue that it names, if we were told of that. */
function capacityFor(
  { queue }: Pick<Submission, 'queue'>,
  capacity: Capacity | undefined,
): Capacity | undefined {
  return capacity?.named?.find(({ name }) => name === queue)?.capacity ?? capacity
}

function unended(tranche: Tranche, taskIndexes: readonly number[] | 'all'): BatchTask[] {
  return tranche.tasks
    .filter((task) => task.status.kind !== 'ended')
    .filter((task) => taskIndexes === 'all' || taskIndexes.includes(task.taskIndex))
}

/** Sorts ids that begin with a number, the oldest first. */
function byNumber(a: string, b: string): number {
  return Number.parseInt(a, 10) - Number.parseInt(b, 10)
}

/** The job whose script has started a task of this tranche. */
function claimedBy(tranche: Tranche | undefined): string | undefined {
  for (const { base } of tranche?.tasks ?? []) {
    const start = readStart(base)
    if (start.kind === 'claimed') return start.job
  }
  return undefined
}
