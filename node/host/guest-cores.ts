// Keeps the tasks of other sites within `guests.cores`, on any scheduler: a tranche that does not
// fit is submitted in parts, as cores become free [GUEST-3]. Callers see one submission.
//
// Invariants: a part is stored before it is submitted, under a tag that depends only on its tranche
// and number, so a crash starts no task twice. Its cores count as used until its ends were seen.

import { sha256Hex } from '../../protocol/base/crypto.ts'
import { ok, refuse, type Outcome } from '../../protocol/base/outcome.ts'
import type {
  ControlRefusal,
  ControlVerb,
  Driver,
  EndedTask,
  Observation,
  Submission,
  SubmitRefusal,
} from '../scheduler/driver.ts'
import { trancheStore, type TrancheStore } from '../scheduler/tranche-store.ts'
import { clock } from '../system/clock.ts'
import { messageOf } from '../system/failure.ts'
import type { Logger } from '../system/logger.ts'

export interface GuestCoresOptions {
  readonly stateDirectory: string
  readonly logger: Pick<Logger, 'warn'>
  /** The present limit; 0: none. */
  coresMax(): number
  /** The cores of the unfinished tasks of each guest tranche that the scheduler has. */
  submittedCores(): Iterable<readonly [tag: string, cores: number]>
}

interface Part {
  readonly tag: string
  tasks: readonly number[]
  /** Absent until the scheduler has answered; '' if it refused. */
  localId?: string
}

interface Note {
  readonly parts: Part[]
  /** Tasks that are in no part yet. */
  waiting: readonly number[]
  held: readonly number[]
  /** Tasks that ended without reaching the scheduler. */
  readonly ended: { readonly taskIndex: number; readonly status: EndedTask }[]
}

interface Limited {
  readonly sequence: number
  readonly submission: Submission
  readonly note: Note
  /** Tasks of its parts whose end was seen since the start. */
  readonly over: Set<number>
}

type Named = readonly number[] | 'all'

const feedTimeoutMs = 120_000
const waitingWords = 'waiting for the cores of guests'

/** `inner` with the limit. Its other members are inherited, so it must have no private fields. */
export function withGuestCores<Inner extends Driver>(
  inner: Inner,
  options: GuestCoresOptions,
): Inner {
  const cores = new GuestCores(inner, options)
  const { enter } = inner
  const limited: Omit<Driver, 'kind' | 'abilities' | 'capacity'> = {
    start: () => cores.start(),
    stop: () => cores.stop(),
    submit: (submission, signal) => cores.submit(submission, signal),
    find: async (tag, signal) => cores.localId(tag) ?? (await inner.find(tag, signal)),
    query: (signal) => cores.query(signal),
    cancel: (tag, tasks, signal) => cores.cancel(tag, tasks, signal),
    control: (tag, tasks, verb, signal) => cores.control(tag, tasks, verb, signal),
    forget: (tag) => cores.forget(tag),
    onHint: (listener) => cores.onHint(listener),
    ...(enter && { enter: (tag, task, signal) => enter(cores.tagOf(tag, task), task, signal) }),
  }
  return Object.assign(Object.create(inner) as Inner, limited)
}

class GuestCores {
  readonly #inner: Driver
  readonly #options: GuestCoresOptions
  /** In order of submission. */
  readonly #tranches = new Map<string, Limited>()
  readonly #listeners: (() => void)[] = []
  readonly #stopping = new AbortController()
  #store: TrancheStore<Note> | undefined
  #sequence = 0
  /** The end of the last change. Changes run one at a time. */
  #changes: Promise<unknown> = Promise.resolve()
  #isFeedQueued = false

  constructor(inner: Driver, options: GuestCoresOptions) {
    this.#inner = inner
    this.#options = options
  }

  async start(): Promise<void> {
    await this.#inner.start()
    this.#store = trancheStore<Note>(this.#options.stateDirectory)
    for (const stored of this.#store.load()) {
      this.#tranches.set(stored.submission.tag, { ...stored, over: new Set() })
      this.#sequence = stored.sequence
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
    return parts?.length === 0 ? waitingWords : parts?.find(({ localId }) => localId)?.localId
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
      (submission.guest &&
        this.#options.coresMax() > 0 &&
        // It may have been submitted as a whole before the limit was set.
        (await this.#inner.find(tag, signal)) === undefined)
    if (!isLimited) return await this.#inner.submit(submission, signal)
    return await this.#change(async () => {
      const waiting = submission.tasks.map(({ taskIndex }) => taskIndex)
      const tranche = this.#tranches.get(tag) ?? {
        sequence: ++this.#sequence,
        submission,
        over: new Set(),
        note: { parts: [], waiting, held: [], ended: [] },
      }
      this.#tranches.set(tag, tranche)
      this.#save(tranche)
      const refusal = (await this.#feed(signal)).get(tag)
      const localId = this.localId(tag)
      if (!refusal || localId !== undefined) return ok({ localId: localId ?? waitingWords })
      this.#remove(tag)
      return refuse(refusal)
    })
  }

  async query(signal: AbortSignal): Promise<readonly Observation[]> {
    const seen = await this.#inner.query(signal)
    if (this.#tranches.size === 0) return seen
    const byTag = Map.groupBy(seen, ({ tag }) => tag)
    const observations: Observation[] = []
    for (const [tag, { note, over }] of this.#tranches) {
      for (const part of note.parts) {
        for (const one of byTag.get(part.tag) ?? []) {
          if (one.status.kind === 'ended') over.add(one.taskIndex)
          observations.push({ ...one, tag })
        }
        byTag.delete(part.tag)
      }
      for (const taskIndex of note.waiting) {
        const held = note.held.includes(taskIndex) && { held: true as const }
        observations.push({
          tag,
          taskIndex,
          status: { kind: 'queued', words: waitingWords, ...held },
        })
      }
      observations.push(...note.ended.map((one) => ({ tag, ...one })))
    }
    this.#feedSoon()
    return [...observations, ...[...byTag.values()].flat()]
  }

  async cancel(tag: string, tasks: Named, signal: AbortSignal): Promise<void> {
    const tranche = this.#tranches.get(tag)
    if (!tranche) return await this.#inner.cancel(tag, tasks, signal)
    await this.#change(async () => {
      this.#endUnsubmitted(tranche, among(tranche.note.waiting, tasks), { how: 'cancelled' })
      await this.#submitParts(tranche, signal)
      for (const part of tranche.note.parts) {
        const named = among(part.tasks, tasks)
        if (named.length > 0) await this.#inner.cancel(part.tag, named, signal)
      }
    })
  }

  async control(
    tag: string,
    tasks: Named,
    verb: ControlVerb,
    signal: AbortSignal,
  ): Promise<Outcome<undefined, ControlRefusal>> {
    const tranche = this.#tranches.get(tag)
    if (!tranche) return await this.#inner.control(tag, tasks, verb, signal)
    return await this.#change(async () => {
      const { note } = tranche
      await this.#submitParts(tranche, signal)
      const answers: Outcome<undefined, ControlRefusal>[] = []
      for (const part of note.parts) {
        const named = among(part.tasks, tasks)
        if (named.length > 0) answers.push(await this.#inner.control(part.tag, named, verb, signal))
      }
      const waiting = among(note.waiting, tasks)
      if (waiting.length > 0) answers.push(this.#controlWaiting(tranche, waiting, verb))
      // As within one submission, tasks in the wrong state are skipped if the verb suits others.
      return (
        answers.find((one) => !one.ok && one.refusal.reason !== 'state') ??
        answers.find((one) => one.ok) ??
        answers[0] ??
        ok(undefined)
      )
    })
  }

  #controlWaiting(
    tranche: Limited,
    tasks: readonly number[],
    { kind }: ControlVerb,
  ): Outcome<undefined, ControlRefusal> {
    if (kind !== 'hold' && kind !== 'release') {
      return refuse({ reason: 'state', words: `expected a running task, it is ${waitingWords}` })
    }
    const { note } = tranche
    note.held = [...without(note.held, tasks), ...(kind === 'hold' ? tasks : [])]
    this.#save(tranche)
    this.#hint()
    return ok(undefined)
  }

  async forget(tag: string): Promise<void> {
    const tranche = this.#tranches.get(tag)
    if (!tranche) return await this.#inner.forget(tag)
    await this.#change(async () => {
      for (const part of tranche.note.parts) await this.#inner.forget(part.tag)
      this.#remove(tag)
    })
  }

  /** In the background, so that a slow submission does not delay the results of a query. */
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

  /** Submits what fits, the oldest tranche first. Returns the refusals by tranche. */
  async #feed(signal: AbortSignal): Promise<ReadonlyMap<string, SubmitRefusal>> {
    const refusals = new Map<string, SubmitRefusal>()
    const most = this.#options.coresMax() || Infinity
    for (const [tag, tranche] of this.#tranches) {
      const {
        note,
        submission: {
          resources: { coresPerTask },
        },
      } = tranche
      if (coresPerTask > most) {
        const words = `the site now gives guests at most ${most} cores`
        this.#endUnsubmitted(tranche, note.waiting, { how: 'stopped', words })
      }
      const ready = without(note.waiting, note.held)
      const fitting = ready.length && Math.floor((most - this.#coresUsed()) / coresPerTask)
      if (fitting > 0) {
        const tasks = ready.slice(0, fitting)
        note.parts.push({ tag: partTag(tag, note.parts.length), tasks })
        note.waiting = without(note.waiting, tasks)
        this.#save(tranche)
      }
      const refusal = await this.#submitParts(tranche, signal)
      if (refusal) refusals.set(tag, refusal)
    }
    return refusals
  }

  #coresUsed(): number {
    let used = 0
    for (const [tag, cores] of this.#options.submittedCores()) {
      if (!this.#tranches.has(tag)) used += cores
    }
    for (const { submission, note, over } of this.#tranches.values()) {
      const open = note.parts.flatMap(({ tasks }) => tasks).filter((task) => !over.has(task))
      used += open.length * submission.resources.coresPerTask
    }
    return used
  }

  /** Submits the parts that have no answer yet. After a refusal the home gets the rest back. */
  async #submitParts(tranche: Limited, signal: AbortSignal): Promise<SubmitRefusal | undefined> {
    const { submission, note } = tranche
    let refusal: SubmitRefusal | undefined
    for (const part of note.parts.filter(({ localId }) => localId === undefined)) {
      const tasks = submission.tasks.filter(({ taskIndex }) => part.tasks.includes(taskIndex))
      const answer = await this.#inner.submit({ ...submission, tag: part.tag, tasks }, signal)
      part.localId = answer.ok ? answer.value.localId : ''
      if (answer.ok) {
        this.#save(tranche)
        continue
      }
      refusal = answer.refusal
      const rest = [...part.tasks, ...note.waiting]
      part.tasks = []
      const words = `the scheduler refused it: ${refusal.words}`
      this.#endUnsubmitted(tranche, rest, { how: 'stopped', words })
    }
    return refusal
  }

  #endUnsubmitted(
    tranche: Limited,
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

  #save({ sequence, submission, note }: Limited): void {
    // A change that waited behind `forget` must not store the tranche again.
    if (this.#tranches.has(submission.tag)) this.#store?.save({ sequence, submission, note })
  }

  #remove(tag: string): void {
    this.#store?.remove(tag)
    this.#tranches.delete(tag)
  }

  #hint(): void {
    for (const listener of this.#listeners) listener()
  }
}

/** The first part has the tranche's tag, which administrators know from `gridnode guests`. */
function partTag(tag: string, number: number): string {
  return number === 0 ? tag : sha256Hex('gridnode/v1/part\n', `${tag} ${number}`).slice(0, 16)
}

function among(tasks: readonly number[], named: Named): readonly number[] {
  const wanted = new Set(named === 'all' ? tasks : named)
  return tasks.filter((task) => wanted.has(task))
}

function without(tasks: readonly number[], others: readonly number[]): readonly number[] {
  const unwanted = new Set(others)
  return tasks.filter((task) => !unwanted.has(task))
}
