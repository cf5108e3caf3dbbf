// Implements the embedded executor, a small scheduler for machines that have none. It accounts for
// cores and memory, starts tasks in order with safe backfill, and runs each under a supervisor that
// outlives the daemon.
//
// Invariants: all state is stored in the state directory (tranches/ and records/), so the daemon
// recovers every task after it was killed. A task is started once, by the process that creates its
// start record. The supervisor enforces the walltime independently of the daemon. A task is
// reported as `lost` only if its supervisor is provably dead.

import { mkdirSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'
import type { LiveMetrics } from '../../../protocol/rules/jobs/metrics/task-metrics.ts'
import { clock } from '../../system/clock.ts'
import type { Capacity } from '../capacity.ts'
import {
  SchedulerFailure,
  type Abilities,
  type ControlAction,
  type ControlRefusal,
  type Driver,
  type Isolation,
  type Observation,
  type Submission,
  type SubmitRefusal,
  type TaskEntry,
} from '../driver.ts'
import { endedAtGate } from '../gate.ts'
import { ownEnvironment } from '../processes/inherited-environment.ts'
import { bootId } from '../processes/process-table.ts'
import { isShown } from '../processes/sandbox-view.ts'
import { openStarter } from '../processes/starter.ts'
import { supervisorArgv, supervisorProgram } from '../processes/supervisor.ts'
import { claimCancelled, readStart, removeRecords } from '../processes/task-records.ts'
import { trancheStore } from '../tranche-store.ts'
import { baseAbilities, submitRefusal } from './admission.ts'
import { bookingRefusal, bookingWaitMs, dueTasks } from './bookings.ts'
import { queueName, type EmbeddedConfig } from './config.ts'
import { applySuspension, control } from './control.ts'
import { enterTask } from './enter.ts'
import { gateLeftMs, isAtGate, isGateClosed, setAtGate, tasksAtGates } from './gates.ts'
import { inspect } from './inspect.ts'
import { openIsolation, type OpenIsolation } from './isolation.ts'
import {
  adopt,
  groupOf,
  haltTask,
  launch,
  offerAhead,
  preempt,
  recall,
  withoutOffers,
} from './launch.ts'
import { releaseMemory, runningMetrics } from './metrics.ts'
import { nextStarts } from './next-starts.ts'
import {
  addTranche,
  capacityOf,
  emptyQueue,
  enqueue,
  hold,
  observations,
  setEnded,
  setRunning,
  setSuspended,
  type Task,
  type Tranche,
} from './queue.ts'
import { sampleRegularly, saveGate, saveTranche, type Note, type Session } from './session.ts'
import { adoptedWatch } from './watch.ts'

/** Delay before retrying after a process could not be started. */
const retryMs = 1_000
const claimWaitMs = 50
/** Starting a process takes milliseconds, so the daemon yields to other work between batches. */
const startsPerBatch = 8
const graceSecondsDefault = 10
const supervisorsReadyMax = 64

export class EmbeddedDriver implements Driver {
  readonly kind = 'embedded'
  /** `start` adds the abilities that depend on the sandbox. */
  abilities: Abilities = baseAbilities
  readonly config: EmbeddedConfig
  readonly #listeners: (() => void)[] = []
  #session: Session | undefined
  #isolation: OpenIsolation | undefined

  constructor(config: EmbeddedConfig) {
    this.config = config
  }

  async start(): Promise<void> {
    if (this.#session) return
    mkdirSync(this.#recordsDirectory, { recursive: true, mode: 0o700 })
    const { sandbox, groups, prefix } = (this.#isolation = await openIsolation(this.config))
    const sandboxed = sandbox !== undefined
    const accounts = sandboxed && process.getuid?.() === 0
    this.abilities = { ...this.abilities, seenAt: sandboxed, accounts }
    const taskQueue = emptyQueue(this.config.cores, this.config.memoryBytes)
    const environment = ownEnvironment('TMPDIR')
    const supervisors = {
      argv: supervisorArgv(this.#recordsDirectory),
      program: supervisorProgram,
      env: environment,
      cwd: '/',
      ready: Math.min(this.config.cores, supervisorsReadyMax),
    }
    const session: Session = {
      taskQueue,
      store: trancheStore<Note>(join(this.config.stateDirectory, 'tranches')),
      watch: adoptedWatch(this.#recordsDirectory, (base) => this.#settleByBase(session, base)),
      launcher: {
        taskQueue,
        starter: openStarter({ before: prefix, supervisors }),
        sandbox,
        namesDirectory: join(this.config.stateDirectory, 'names'),
        environment,
        graceSeconds: this.config.graceSeconds ?? graceSecondsDefault,
        groups,
        wrappers: { last: '', count: 0 },
        ahead: new Set(),
        onTaken: () => this.#taken(session),
        onExit: (task) => this.#supervisorExited(session, task),
      },
      boot: bootId(),
      sequence: 0,
      sampler: undefined,
      dispatch: undefined,
      hint: undefined,
    }
    this.#session = session
    session.launcher.starter.warm()
    this.#recover(session)
    session.launcher.groups?.removeExcept(new Set([...taskQueue.running].map(groupOf)))
    this.#dispatchSoon(session)
  }

  async stop(): Promise<void> {
    const session = this.#session
    this.#session = undefined
    session?.watch.close()
    session?.launcher.starter.close()
    session?.sampler?.stop()
    session?.dispatch?.stop()
    session?.wakeup?.stop()
    session?.hint?.stop()
  }

  async capacity(signal: AbortSignal): Promise<Capacity> {
    const { taskQueue } = this.#ready(signal)
    return capacityOf(taskQueue, queueName(this.config), this.config.walltimeSecondsMax)
  }

  async submit(
    submission: Submission,
    signal: AbortSignal,
  ): Promise<Outcome<{ readonly localId: string }, SubmitRefusal>> {
    const session = this.#ready(signal)
    const { tag } = submission
    if (session.taskQueue.tranches.has(tag)) return ok({ localId: tag })
    const { config, abilities } = this
    const executor = { config, abilities, sandbox: this.#isolation?.sandbox }
    const state = { nowEpochMs: clock.now(), offered: session.launcher.ahead }
    const refusal =
      submitRefusal(executor, session.taskQueue, submission) ??
      bookingRefusal(session.taskQueue, submission, state)
    if (refusal) return refuse(refusal)
    const sequence = ++session.sequence
    session.store.save({ sequence, submission, note: { forgotten: false } })
    const tranche = this.#add(session, { sequence, submission, forgotten: false })
    for (const task of tranche.tasks.values()) enqueue(session.taskQueue, task)
    this.#dispatchSoon(session)
    return ok({ localId: tag })
  }

  async find(tag: string, signal: AbortSignal): Promise<string | undefined> {
    return this.#ready(signal).taskQueue.tranches.has(tag) ? tag : undefined
  }

  async query(signal: AbortSignal): Promise<readonly Observation[]> {
    return observations(this.#ready(signal).taskQueue)
  }

  async metrics(tag: string, index: number, signal: AbortSignal): Promise<LiveMetrics | undefined> {
    return runningMetrics(this.#ready(signal).taskQueue.tranches.get(tag)?.tasks.get(index))
  }

  async cancel(
    tag: string,
    taskIndexes: readonly number[] | 'all',
    signal: AbortSignal,
  ): Promise<void> {
    const session = this.#ready(signal)
    const tranche = session.taskQueue.tranches.get(tag)
    if (!tranche) return
    for (const taskIndex of taskIndexes === 'all' ? tranche.tasks.keys() : taskIndexes) {
      const task = tranche.tasks.get(taskIndex)
      if (!task || task.status.kind === 'ended') continue
      // The start record is the arbiter. If the driver creates it, the task never starts. If the
      // supervisor created it, the supervisor is ready for the signal.
      const claimed = claimCancelled(task.base)
      // The task was already cancelled. Its start request may still be in flight, but has no effect
      // while the record exists.
      const isVoid = !claimed && readStart(task.base).kind === 'cancelled'
      if (isVoid && task.status.kind === 'running') continue
      if (!claimed || task.status.kind === 'queued') this.#updateStatus(session, task)
      if (claimed) {
        void recall(session.launcher, task).then(() => this.#eraseForgotten(session, tranche))
      } else {
        haltTask(session.launcher, task, 'cancelled')
      }
    }
  }

  async control(
    tag: string,
    taskIndexes: readonly number[] | 'all',
    action: ControlAction,
    signal: AbortSignal,
  ): Promise<Outcome<undefined, ControlRefusal>> {
    const session = this.#ready(signal)
    const tranche = session.taskQueue.tranches.get(tag)
    if (!tranche) return ok(undefined)
    const indexes = taskIndexes === 'all' ? [...tranche.tasks.keys()] : taskIndexes
    const tasks = indexes.flatMap((one) => tranche.tasks.get(one) ?? [])
    const done = await withoutOffers(session.launcher, action.kind === 'hold' ? tasks : [], () =>
      control(session.taskQueue, tasks, action),
    )
    if (!done.ok) return done
    saveTranche(session, tranche)
    await done.value.afterwards()
    this.#dispatchSoon(session)
    this.#hintSoon(session)
    return ok(undefined)
  }

  async openGate(tag: string, signal: AbortSignal): Promise<void> {
    const session = this.#ready(signal)
    this.#expireGates(session)
    const tranche = session.taskQueue.tranches.get(tag)
    if (!tranche || tranche.unfinished === 0 || !isGateClosed(tranche)) return
    saveTranche(session, { ...tranche, gate: { kind: 'open' } })
    tranche.gate = { kind: 'open' }
    for (const task of [...tranche.tasks.values()].filter(isAtGate)) {
      setRunning(session.taskQueue, task, undefined, clock.now())
      launch(session.launcher, task)
    }
    sampleRegularly(session, this.config)
    this.#dispatchSoon(session)
    this.#hintSoon(session)
  }

  #expireGates(session: Session): void {
    for (const task of tasksAtGates(session.taskQueue)) {
      if (gateLeftMs(task, clock.now()) > 0) continue
      task.tranche.gate = { kind: 'expired' }
      saveGate(session, task.tranche)
      this.#updateStatus(session, task)
    }
  }

  async enter(
    tag: string,
    taskIndex: number,
    signal: AbortSignal,
  ): Promise<Outcome<TaskEntry, ControlRefusal>> {
    const {
      taskQueue,
      launcher: { environment },
    } = this.#ready(signal)
    const task = taskQueue.tranches.get(tag)?.tasks.get(taskIndex)
    if (!task) return refuse({ reason: 'state', words: 'task not found' })
    return enterTask(task, environment, this.#isolation?.sandbox, signal)
  }

  async forget(tag: string): Promise<void> {
    const session = this.#session
    const tranche = session?.taskQueue.tranches.get(tag)
    if (!session || !tranche) return
    if (session.taskQueue.booked.has(tranche)) {
      for (const task of tranche.queued) claimCancelled(task.base)
      for (const task of tranche.queued) this.#updateStatus(session, task)
    }
    tranche.forgotten = true
    if (!this.#eraseForgotten(session, tranche)) saveTranche(session, tranche)
  }

  onHint(listener: () => void): void {
    this.#listeners.push(listener)
  }

  get isolation(): Isolation | undefined {
    return this.#isolation?.report
  }

  showsToTasks(path: string): boolean {
    const sandbox = this.#isolation?.sandbox
    return sandbox !== undefined && isShown(sandbox, path)
  }

  get #recordsDirectory(): string {
    return join(this.config.stateDirectory, 'records')
  }

  #ready(signal: AbortSignal): Session {
    if (signal.aborted)
      throw new SchedulerFailure('aborted', 'aborted by the caller', signal.reason)
    if (!this.#session) throw new SchedulerFailure('stopped', 'the executor is not started')
    return this.#session
  }

  #add(
    session: Session,
    entry: {
      readonly sequence: number
      readonly submission: Submission
      readonly forgotten: boolean
    },
  ): Tranche {
    const { tag } = entry.submission
    const baseOf = (taskIndex: number): string =>
      join(this.#recordsDirectory, `${tag}.${taskIndex}`)
    return addTranche(session.taskQueue, { ...entry, baseOf })
  }

  #recover(session: Session): void {
    const { taskQueue, store } = session
    for (const { sequence, submission, note } of store.load()) {
      session.sequence = Math.max(session.sequence, sequence)
      const { forgotten } = note
      const tranche = this.#add(session, { sequence, submission, forgotten })
      tranche.gate = note.gate
      for (const task of tranche.tasks.values()) {
        enqueue(taskQueue, task)
        if (note.gate?.kind === 'reached') setAtGate(taskQueue, task, note.gate.sinceEpochMs)
        this.#updateStatus(session, task)
        task.isRecovered = task.status.kind === 'running'
        if (note.held?.includes(task.taskIndex)) hold(taskQueue, task)
        if (note.suspended?.includes(task.taskIndex)) setSuspended(task, true)
      }
      // Some tasks may not have received the stop signal before the restart.
      void applySuspension(
        [...tranche.tasks.values()].filter(
          ({ status }) => status.kind === 'running' && status.suspended,
        ),
        true,
      )
    }
    // Remove the records of tranches whose deletion was interrupted by a crash.
    for (const name of readdirSync(this.#recordsDirectory)) {
      if (taskQueue.tranches.has(name.split('.')[0] ?? '')) continue
      rmSync(join(this.#recordsDirectory, name), { force: true })
    }
  }

  #settleByBase(session: Session, base: string): void {
    const [tag = '', index] = base.slice(this.#recordsDirectory.length + 1).split('.')
    const task = session.taskQueue.tranches.get(tag)?.tasks.get(Number(index))
    if (task) this.#updateStatus(session, task)
  }

  /** Updates a task from its records. */
  #updateStatus(session: Session, task: Task): void {
    if (this.#session !== session || task.status.kind === 'ended') return
    const { gate, submission } = task.tranche
    const found =
      gate?.kind === 'expired'
        ? endedAtGate(clock.now())
        : inspect(task, session.boot, submission.startsEpochMs)
    if (found.kind === 'absent') return
    if (found.kind === 'running') {
      if (task.pid === found.pid) return
      // A previous daemon process started the task, so no exit event will arrive.
      setRunning(session.taskQueue, task, found.pid, found.startedEpochMs)
      session.watch.add(task.base)
      adopt(session.launcher, task, found)
      sampleRegularly(session, this.config)
    } else {
      setEnded(session.taskQueue, task, { ...found, ...releaseMemory(session.launcher, task) })
      session.watch.remove(task.base)
      this.#eraseForgotten(session, task.tranche)
      this.#dispatchSoon(session)
    }
    this.#hintSoon(session)
  }

  /**
   * Removes a tranche after `forget`, once all its tasks and start requests have finished. Until
   * then the start record of a cancelled task must remain; otherwise a supervisor with an
   * outstanding request would start the task.
   */
  #eraseForgotten(session: Session, tranche: Tranche): boolean {
    const {
      forgotten,
      unfinished,
      startRequests,
      submission: { tag },
    } = tranche
    if (this.#session !== session || !forgotten || unfinished > 0 || startRequests > 0) return false
    session.taskQueue.tranches.delete(tag)
    session.store.remove(tag)
    for (const { base } of tranche.tasks.values()) removeRecords(base)
    return true
  }

  #dispatchSoon(session: Session, delayMs = 0): void {
    if (this.#session !== session) return
    session.dispatch ??= clock.after(delayMs, () => {
      session.dispatch = undefined
      this.#dispatch(session)
    })
  }

  #dispatch(session: Session): void {
    const { taskQueue, launcher } = session
    const now = clock.now()
    const tasks = [
      ...dueTasks(taskQueue, now),
      ...nextStarts(taskQueue, now, launcher.graceSeconds),
    ]
    const next = tasks.slice(0, startsPerBatch)
    const offered = next.filter((task) => launcher.ahead.has(task))
    const starts = next.filter((task) => !launcher.ahead.has(task))
    for (const task of starts) setRunning(taskQueue, task, undefined, clock.now())
    // A supervisor may be claiming these tasks right now, which only the starter can determine.
    if (offered.length > 0) {
      void Promise.all(offered.map((task) => recall(launcher, task))).then(() => {
        if (this.#session === session) this.#dispatch(session)
      })
    }
    // Offer tasks before launching, so that the first task to finish already has a successor.
    if (tasks.length > startsPerBatch) this.#dispatchSoon(session)
    else offerAhead(launcher)
    for (const task of starts) {
      if (isGateClosed(task.tranche)) {
        setAtGate(taskQueue, task, now)
        saveGate(session, task.tranche)
      } else launch(launcher, task)
    }
    if (!preempt(launcher)) this.#dispatchSoon(session, claimWaitMs)
    this.#expireGates(session)
    session.wakeup?.stop()
    const waitMs = Math.min(
      bookingWaitMs(taskQueue, clock.now()) ?? Infinity,
      ...tasksAtGates(taskQueue).map((task) => gateLeftMs(task, clock.now())),
    )
    if (waitMs < Infinity) session.wakeup = clock.after(waitMs, () => this.#dispatchSoon(session))
    if (tasks.length === 0) return
    sampleRegularly(session, this.config)
    this.#hintSoon(session)
  }

  #taken(session: Session): void {
    if (this.#session !== session) return
    offerAhead(session.launcher)
    this.#hintSoon(session)
  }

  #supervisorExited(session: Session, task: Task): void {
    if (this.#session !== session) return
    task.pid = undefined
    task.handle = undefined
    this.#updateStatus(session, task)
    this.#eraseForgotten(session, task.tranche)
    if (task.status.kind !== 'running' || task.pid !== undefined) return
    // The supervisor did not start, or exited before it created the start record (it was killed, or
    // the disk is full), so nothing has run. If it does start late, only one of the two supervisors
    // can create the record.
    enqueue(session.taskQueue, task)
    this.#dispatchSoon(session, retryMs)
  }

  #hintSoon(session: Session): void {
    session.hint ??= clock.after(0, () => {
      session.hint = undefined
      for (const listener of this.#listeners) listener()
    })
  }
}
