// Limits the tasks of other sites to `guests.cores`, on any scheduler. A tranche that exceeds the
// limit is submitted in parts as cores become free [GUEST-3]. So is any tranche that exceeds the
// scheduler's limit on arrays [RUN-19]. Callers see a single submission.
//
// Invariants: a part is persisted before it is submitted, under a tag that depends only on its
// tranche and number, so a crash never starts a task twice. Its cores count as used until its tasks
// are observed to have finished.

import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'
import type {
  ControlAction,
  ControlRefusal,
  Driver,
  EndedTask,
  Observation,
  Submission,
  SubmitRefusal,
} from '../../scheduler/driver.ts'
import { forgotten, trancheStore, type TrancheStore } from '../../scheduler/tranche-store.ts'
import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import type { Logger } from '../../system/logger.ts'
import {
  among,
  half,
  openTasks,
  partTag,
  without,
  type LimitedTranche,
  type Part,
  type TaskSelection,
  type TrancheState,
} from './tranche-parts.ts'

interface GuestCoresOptions {
  readonly stateDirectory: string
  readonly logger: Pick<Logger, 'warn'>
  /** Returns the current limit; 0 means unlimited. */
  coresMax(): number
  /** Returns the cores of the unfinished tasks of each guest tranche submitted to the scheduler. */
  submittedCores(): Iterable<readonly [tag: string, cores: number]>
}

const feedTimeoutMs = 120_000
/** Also takes the place of the scheduler's ID. */
export const waitingMessage = 'waiting for guest cores'
const nextPartMessage = 'waiting to be submitted in a smaller array'

/**
 * Wraps `inner` with the limit. Other members are inherited, so `inner` must have no private
 * fields.
 */
export function withGuestCores<Inner extends Driver>(
  inner: Inner,
  options: GuestCoresOptions,
): Inner {
  const cores = new GuestCores(inner, options)
  const { enter, metrics } = inner
  const limited: Omit<Driver, 'kind' | 'abilities' | 'capacity'> = {
    start: () => cores.start(),
    stop: () => cores.stop(),
    submit: (submission, signal) => cores.submit(submission, signal),
    find: async (tag, signal) => cores.localId(tag) ?? (await inner.find(tag, signal)),
    query: (signal) => cores.query(signal),
    cancel: (tag, tasks, signal) => cores.cancel(tag, tasks, signal),
    control: (tag, tasks, action, signal) => cores.control(tag, tasks, action, signal),
    forget: (tag) => cores.forget(tag),
    onHint: (listener) => cores.onHint(listener),
    ...(inner.openGate && { openGate: (tag, signal) => cores.openGate(tag, signal) }),
    ...(metrics && {
      metrics: (tag, task, signal) => metrics.call(inner, cores.tagOf(tag, task), task, signal),
    }),
    ...(enter && { enter: (tag, task, signal) => enter(cores.tagOf(tag, task), task, signal) }),
  }
  return Object.assign(Object.create(inner) as Inner, limited)
}

class GuestCores {
  readonly #inner: Driver
  readonly #options: GuestCoresOptions
  /** In order of submission. */
  readonly #tranches = new Map<string, LimitedTranche>()
  /** The parts from before the start that the inner driver has not listed since. */
  readonly #unseen = new Set<string>()
  readonly #listeners: (() => void)[] = []
  readonly #stopping = new AbortController()
  #store: TrancheStore<TrancheState> | undefined
  #sequence = 0
  /** Settles when the last queued change has completed. Changes run one at a time. */
  #changes: Promise<unknown> = Promise.resolve()
  #isFeedQueued = false

  constructor(inner: Driver, options: GuestCoresOptions) {
    this.#inner = inner
    this.#options = options
  }

  async start(): Promise<void> {
    await this.#inner.start()
    this.#store = trancheStore<TrancheState>(this.#options.stateDirectory)
    for (const stored of this.#store.load()) {
      this.#tranches.set(stored.submission.tag, { ...stored, over: new Set() })
      this.#sequence = stored.sequence
      for (const { tag, localId } of stored.note.parts) if (localId) this.#unseen.add(tag)
    }
  }

  async stop(): Promise<void> {
    this.#stopping.abort(new Error('the daemon is stopping'))
    await this.#inner.stop()
    await this.#changes
  }

  onHint(listener: () => void): void {
    this.#listeners.push(listener)
    this.#inner.onHint(listener)
  }

  localId(tag: string): string | undefined {
    const parts = this.#tranches.get(tag)?.note.parts
    return parts?.length === 0 ? waitingMessage : parts?.find(({ localId }) => localId)?.localId
  }

  tagOf(tag: string, task: number): string {
    return this.#tranches.get(tag)?.note.parts.find(({ tasks }) => tasks.includes(task))?.tag ?? tag
  }

  async submit(
    submission: Submission,
    signal: AbortSignal,
  ): Promise<Outcome<{ readonly localId: string }, SubmitRefusal>> {
    const { tag } = submission
    const isLimited =
      this.#tranches.has(tag) ||
      (this.#coresMax(submission) < Infinity &&
        // The tranche may have been submitted in one piece before the limit was set.
        (await this.#inner.find(tag, signal)) === undefined)
    const whole = isLimited ? undefined : await this.#inner.submit(submission, signal)
    // The machines of a rental share one reservation.
    const maySplit = submission.startsEpochMs === undefined
    if (whole && (whole.ok || !whole.refusal.isArrayLimit || !maySplit)) return whole
    return await this.#change(async () => {
      const waiting = submission.tasks.map(({ taskIndex }) => taskIndex)
      const tranche = this.#tranches.get(tag) ?? {
        sequence: ++this.#sequence,
        submission,
        over: new Set(),
        note: {
          parts: [],
          waiting,
          held: [],
          ended: [],
          ...(whole && { tasksMax: half(waiting) }),
        },
      }
      this.#tranches.set(tag, tranche)
      this.#save(tranche)
      const refusal = (await this.#feed(signal)).get(tag)
      const localId = this.localId(tag)
      if (!refusal || localId !== undefined) return ok({ localId: localId ?? waitingMessage })
      this.#remove(tag)
      return refuse(refusal)
    })
  }

  #coresMax({ guest, startsEpochMs }: Submission): number {
    // The bid for a rental has already counted its cores against the limit.
    return (guest && startsEpochMs === undefined && this.#options.coresMax()) || Infinity
  }

  async query(signal: AbortSignal): Promise<readonly Observation[]> {
    const seen = await this.#inner.query(signal)
    if (this.#tranches.size === 0) return seen
    const byTag = Map.groupBy(seen, ({ tag }) => tag)
    const lost = new Set<string>()
    for (const tag of this.#unseen) {
      if (byTag.has(tag)) this.#unseen.delete(tag)
      else if ((await this.#inner.find(tag, signal)) === undefined) lost.add(tag)
    }
    const observations: Observation[] = []
    for (const [tag, { submission, note, over }] of this.#tranches) {
      const words = this.#coresMax(submission) < Infinity ? waitingMessage : nextPartMessage
      const unlisted = note.parts.flatMap((part) =>
        byTag.has(part.tag) || lost.has(part.tag) ? [] : part.tasks,
      )
      for (const part of note.parts) {
        const listed = lost.has(part.tag)
          ? part.tasks.map((taskIndex) => ({ taskIndex, status: forgotten }))
          : byTag.get(part.tag)
        for (const one of listed ?? []) {
          if (one.status.kind === 'ended') over.add(one.taskIndex)
          observations.push({ ...one, tag })
        }
        byTag.delete(part.tag)
      }
      for (const taskIndex of [...unlisted, ...note.waiting]) {
        const held = note.held.includes(taskIndex) && { held: true as const }
        observations.push({
          tag,
          taskIndex,
          status: { kind: 'queued', words, ...held },
        })
      }
      observations.push(...note.ended.map((one) => ({ tag, ...one })))
    }
    this.#feedSoon()
    return [...observations, ...[...byTag.values()].flat()]
  }

  async cancel(tag: string, tasks: TaskSelection, signal: AbortSignal): Promise<void> {
    const tranche = this.#tranches.get(tag)
    if (!tranche) return await this.#inner.cancel(tag, tasks, signal)
    await this.#change(async () => {
      const endWaiting = (): void =>
        this.#endUnsubmitted(tranche, among(tranche.note.waiting, tasks), { how: 'cancelled' })
      endWaiting()
      await this.#submitParts(tranche, signal)
      // Tasks of a part that was too large are waiting again.
      endWaiting()
      for (const part of tranche.note.parts) {
        const selected = among(part.tasks, tasks)
        if (selected.length > 0) await this.#inner.cancel(part.tag, selected, signal)
      }
    })
  }

  async control(
    tag: string,
    tasks: TaskSelection,
    action: ControlAction,
    signal: AbortSignal,
  ): Promise<Outcome<undefined, ControlRefusal>> {
    const tranche = this.#tranches.get(tag)
    if (!tranche) return await this.#inner.control(tag, tasks, action, signal)
    return await this.#change(async () => {
      const { note } = tranche
      await this.#submitParts(tranche, signal)
      const responses: Outcome<undefined, ControlRefusal>[] = []
      for (const part of note.parts) {
        const selected = among(part.tasks, tasks)
        if (selected.length > 0)
          responses.push(await this.#inner.control(part.tag, selected, action, signal))
      }
      const waiting = among(note.waiting, tasks)
      if (waiting.length > 0) responses.push(this.#controlWaiting(tranche, waiting, action))
      // As within one submission, tasks in the wrong state are skipped if the action applies to
      // others.
      return (
        responses.find((one) => !one.ok && one.refusal.reason !== 'state') ??
        responses.find((one) => one.ok) ??
        responses[0] ??
        ok(undefined)
      )
    })
  }

  #controlWaiting(
    tranche: LimitedTranche,
    tasks: readonly number[],
    { kind }: ControlAction,
  ): Outcome<undefined, ControlRefusal> {
    if (kind !== 'hold' && kind !== 'release') {
      const words = this.#coresMax(tranche.submission) < Infinity ? waitingMessage : nextPartMessage
      return refuse({ reason: 'state', words: `expected a running task, but it is ${words}` })
    }
    const { note } = tranche
    note.held = [...without(note.held, tasks), ...(kind === 'hold' ? tasks : [])]
    this.#save(tranche)
    this.#hint()
    return ok(undefined)
  }

  /** The only part of a copy has the tag of its tranche. */
  async openGate(tag: string, signal: AbortSignal): Promise<void> {
    const tranche = this.#tranches.get(tag)
    if (tranche && !tranche.note.isGateOpen) {
      tranche.note.isGateOpen = true
      this.#save(tranche)
    }
    await this.#inner.openGate?.(tag, signal)
  }

  async forget(tag: string): Promise<void> {
    const tranche = this.#tranches.get(tag)
    if (!tranche) return await this.#inner.forget(tag)
    await this.#change(async () => {
      for (const part of tranche.note.parts) await this.#inner.forget(part.tag)
      this.#remove(tag)
    })
  }

  /** Submits in the background, so that a slow submission does not delay the results of a query. */
  #feedSoon(): void {
    if (this.#isFeedQueued) return
    this.#isFeedQueued = true
    const { signal: stopped } = this.#stopping
    this.#change(async () => {
      this.#isFeedQueued = false
      if (stopped.aborted) return
      await this.#feed(AbortSignal.any([stopped, clock.deadline(feedTimeoutMs)]))
    }).catch((error: unknown) => {
      if (stopped.aborted) return
      this.#options.logger.warn('submitting guest tasks failed; retrying after the next query', {
        error: messageOf(error),
      })
    })
  }

  /**
   * Submits as many tasks as the limit allows, oldest tranche first. Returns the refusals by
   * tranche.
   */
  async #feed(signal: AbortSignal): Promise<ReadonlyMap<string, SubmitRefusal>> {
    const refusals = new Map<string, SubmitRefusal>()
    for (const [tag, tranche] of this.#tranches) {
      const limit = this.#coresMax(tranche.submission)
      const {
        note,
        submission: {
          resources: { coresPerTask },
        },
      } = tranche
      if (coresPerTask > limit) {
        const words = `the site now limits guest jobs to ${limit} cores`
        this.#endUnsubmitted(tranche, note.waiting, { how: 'stopped', words })
      }
      let refusal = await this.#submitParts(tranche, signal)
      while (this.#addPart(tranche)) refusal = await this.#submitParts(tranche, signal)
      if (refusal) refusals.set(tag, refusal)
    }
    return refusals
  }

  /** Returns false if no further task can be submitted now. */
  #addPart(tranche: LimitedTranche): boolean {
    const { submission, note, over, fullAt } = tranche
    const ready = without(note.waiting, note.held)
    if (ready.length === 0 || fullAt === over.size) return false
    const cores = this.#coresMax(submission) - this.#coresUsed()
    const fitting = Math.floor(cores / submission.resources.coresPerTask)
    if (fitting <= 0) return false
    const tasks = ready.slice(0, Math.min(fitting, note.tasksMax ?? Infinity))
    note.parts.push({ tag: partTag(submission.tag, note.parts.length), tasks })
    note.waiting = without(note.waiting, tasks)
    this.#save(tranche)
    return true
  }

  #coresUsed(): number {
    let used = 0
    for (const [tag, cores] of this.#options.submittedCores()) {
      if (!this.#tranches.has(tag)) used += cores
    }
    for (const { submission, note, over } of this.#tranches.values()) {
      if (submission.guest) used += openTasks({ note, over }) * submission.resources.coresPerTask
    }
    return used
  }

  /**
   * Submits the parts that have no response yet. After a refusal that neither a smaller array nor
   * the end of an earlier part can remedy, the remaining tasks are returned to the home.
   */
  async #submitParts(
    tranche: LimitedTranche,
    signal: AbortSignal,
  ): Promise<SubmitRefusal | undefined> {
    const { note, over } = tranche
    let refusal: SubmitRefusal | undefined
    for (const part of note.parts.filter(({ localId }) => localId === undefined)) {
      const response = await this.#submitPart(tranche, part, signal)
      part.localId = response.ok ? response.value.localId : ''
      if (response.ok) {
        this.#save(tranche)
        continue
      }
      const rest = [...part.tasks, ...note.waiting]
      part.tasks = []
      const { reason, isFinal } = response.refusal
      if (reason === 'full' && !isFinal && note.tasksMax && openTasks(tranche) > 0) {
        note.waiting = rest
        tranche.fullAt = over.size
        this.#save(tranche)
        continue
      }
      refusal = response.refusal
      const words = `rejected by the scheduler: ${refusal.words}`
      this.#endUnsubmitted(tranche, rest, { how: 'stopped', words })
    }
    return refusal
  }

  /** Halves the part until the scheduler accepts an array of its size. */
  async #submitPart(
    tranche: LimitedTranche,
    part: Part,
    signal: AbortSignal,
  ): ReturnType<Driver['submit']> {
    const { submission, note } = tranche
    for (;;) {
      const tasks = submission.tasks.filter(({ taskIndex }) => part.tasks.includes(taskIndex))
      const response = await this.#inner.submit({ ...submission, tag: part.tag, tasks }, signal)
      if (response.ok && note.isGateOpen) await this.#inner.openGate?.(part.tag, signal)
      if (response.ok || !response.refusal.isArrayLimit || tasks.length === 1) return response
      note.tasksMax = half(part.tasks)
      note.waiting = [...part.tasks.slice(note.tasksMax), ...note.waiting]
      part.tasks = part.tasks.slice(0, note.tasksMax)
      this.#save(tranche)
    }
  }

  #endUnsubmitted(
    tranche: LimitedTranche,
    tasks: readonly number[],
    end: Pick<EndedTask, 'how' | 'words'>,
  ): void {
    if (tasks.length === 0) return
    const now = clock.now()
    const status: EndedTask = {
      kind: 'ended',
      exitCode: -1,
      startedEpochMs: now,
      endedEpochMs: now,
      ...end,
    }
    tranche.note.ended.push(...tasks.map((taskIndex) => ({ taskIndex, status })))
    tranche.note.waiting = without(tranche.note.waiting, tasks)
    this.#save(tranche)
    this.#hint()
  }

  #change<Result>(work: () => Promise<Result>): Promise<Result> {
    const result = this.#changes.then(work)
    this.#changes = result.catch(() => undefined)
    return result
  }

  #save({ sequence, submission, note }: LimitedTranche): void {
    // A change that was queued behind `forget` must not store the tranche again.
    if (this.#tranches.has(submission.tag)) this.#store?.save({ sequence, submission, note })
  }

  #remove(tag: string): void {
    for (const part of this.#tranches.get(tag)?.note.parts ?? []) this.#unseen.delete(part.tag)
    this.#store?.remove(tag)
    this.#tranches.delete(tag)
  }

  #hint(): void {
    for (const listener of this.#listeners) listener()
  }
}
