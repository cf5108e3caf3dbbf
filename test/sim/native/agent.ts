// Simulates a user's agent. The production hand-over decides, and the production daemon responds.
// Each action takes time. A request or command that was sent takes effect even if the agent has
// given up on it, or has crashed.

import { nativeJobsOf } from '../../../node/views/jobs/native/native-view.ts'
import type { Action, Claim, HandOver, Outcome } from '../../../protocol/agent/hand-over-types.ts'
import { handOver } from '../../../protocol/agent/hand-over.ts'
import type { NativeJobs } from '../../../protocol/api/native/native-jobs.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import { formatRanges, subtractRanges, type Ranges } from '../../../protocol/base/ranges.ts'
import { draft } from '../../../protocol/base/tables.ts'
import { uncheckedIn } from '../../../protocol/machine/home/failures/file-check.ts'
import type { CoreTables, Self } from '../../../protocol/machine/model/tables.ts'
import { beginTurn } from '../../../protocol/machine/model/turn.ts'
import type { Checked } from '../../../protocol/rules/jobs/data/lookups.ts'
import type { SignedJob } from '../../../protocol/rules/jobs/job.ts'
import type { NativeUpdate } from '../../../protocol/rules/jobs/native/native-job.ts'
import type { Random } from '../random.ts'
import type { EasyMachine, Federation } from '../swf/federation.ts'
import type { OwnJobs, Placeholder } from './own-jobs.ts'

/** The user's state directory, which outlives the agents and is shared by the login nodes. */
export interface UserState {
  readonly user: string
  readonly jobs: Map<string, StoredJob>
  readonly claims: Map<string, Claim>
  lockHolder?: object | undefined
}

export interface StoredJob {
  readonly placeholder: Placeholder
  readonly throttle: number | undefined
  /** Signs the job with its current files. */
  snapshot(): SignedJob
  /** The snapshots that have the current files. */
  readonly current: Set<string>
}

export interface AgentWorld {
  readonly federation: Federation
  readonly machine: EasyMachine
  readonly ownJobs: OwnJobs
  readonly random: Random
  self(): Self
  /** The time that a request spends on its way to the daemon's loop. */
  requestMs(): number
  uploadMs(): number
  /** Polls for offers and pauses only every 30 s, which saves CPU time and can only delay a job. */
  readonly isLazy?: boolean
  /** The decision, which a test may replace with a faulty one. */
  readonly decide?: typeof handOver
  /** [COMMIT-1] The reports about a run, in order. By default, it is valid. */
  readonly judge?: () => readonly Omit<Checked, 'task'>[]
  log(text: string): void
}

export interface Agent {
  wake(): void
  /** Loses all memory. */
  crash(downMs: number): void
  stall(milliseconds: number): void
}

interface Tracked {
  record: HandOver
  /** Set while its actions follow each other, with the listing that they see. */
  listed?: Listing | undefined
  abort?: (() => void) | undefined
}

type Listing = Omit<NativeJobs, 'scheduler'>
type Then = (outcome: Outcome) => void

const timeoutMs = 60_000
const lockWaitMs = 10_000
const idleMs = 30_000
const [done, failed]: [Outcome, Outcome] = [{ kind: 'done' }, { kind: 'failed' }]

/** With `overflow`, it is the only agent of its jobs, on the proxy machine, and takes no lock. */
export function startAgent(
  world: AgentWorld,
  state: UserState,
  overflow?: { hasWork(): boolean; tend(): void } & Omit<Agent, 'wake'>,
): Agent {
  const { federation, machine, ownJobs, random, decide = handOver } = world
  const { time } = federation
  let all = new Map<string, Tracked>()
  let [stalledUntilMs, dueMs] = [0, Infinity]
  let callOff = (): void => undefined

  /** Runs in this process, unless it crashes first. */
  const later = (milliseconds: number, then: () => void, process = all): (() => void) => {
    let isCalledOff = false
    const run = (): void => {
      if (process !== all || isCalledOff) return
      if (time.now() < stalledUntilMs) time.after(stalledUntilMs - time.now(), run)
      else then()
    }
    time.after(milliseconds, run)
    return () => void (isCalledOff = true)
  }
  const schedule = (atMs: number): void => {
    if (atMs >= dueMs) return
    callOff()
    dueMs = atMs
    callOff = later(atMs - time.now(), round)
  }
  const wake = (): void => schedule(time.now() + 50)

  const list = (): Listing | undefined => {
    const tables = machine.process?.loop.tables
    const turn = tables && beginTurn(world.self(), draft<CoreTables>(tables), time.now())
    return turn && nativeJobsOf(turn, state.user, () => true, overflow !== undefined)
  }
  const step = (job: string, { record }: Tracked, listed: Listing, outcome?: Outcome) => {
    const { throttle, placeholder } = state.jobs.get(job)!
    const needsPause = placeholder.resume !== undefined
    const seen = {
      isOpen: listed.open.includes(job),
      work: listed.work.find((one) => one.job === job),
      plan: { beginEpochMs: 0, throttle, needsPause, isUntried: false, isChanged: false },
      isDelivered: true,
      outcome,
    }
    return decide({ ...record, claim: state.claims.get(job) }, seen, time.now())
  }

  function round(): void {
    dueMs = Infinity
    if (state.jobs.size === 0 && !overflow?.hasWork()) return
    const listed = list()
    if (listed) overflow?.tend()
    schedule(time.now() + (listed ? idleMs : 2_000))
    for (const job of listed ? state.jobs.keys() : []) {
      const tracked = all.get(job) ?? { record: {} }
      all.set(job, tracked)
      commit(job as JobId)
      const { record, action, dueEpochMs = Infinity } = step(job, tracked, listed!)
      const isPoll = world.isLazy && dueEpochMs >= time.now() + 5_000
      if (!isPoll) schedule(Math.max(time.now() + 50, dueEpochMs))
      if (tracked.listed) {
        if (action?.kind === 'abort') tracked.abort?.()
      } else if (action) {
        tracked.listed = listed
        follow(job, tracked)
      } else tracked.record = record
    }
  }

  function commit(job: JobId): void {
    const view = draft<CoreTables>(machine.process!.loop.tables)
    for (const [, { task }] of view.having('homeTasks', uncheckedIn, job)) {
      for (const verdict of world.judge?.() ?? [{}]) {
        const event = {
          kind: 'nativeUpdated',
          job,
          update: { checked: { task, ...verdict } },
        } as const
        federation.ask(machine, (request) => ({ ...event, request }))(wake)
      }
    }
  }

  function follow(job: string, tracked: Tracked, outcome?: Outcome): void {
    // The agent of another login node may have closed the job.
    const { record, action } = state.jobs.has(job)
      ? step(job, tracked, tracked.listed!, outcome)
      : { record: {} as HandOver, action: undefined }
    // A late move only starts a proxy, which runs nothing, so it leaves no doubt.
    if (record.claim) state.claims.set(job, overflow ? { tasks: record.claim.tasks } : record.claim)
    else state.claims.delete(job)
    tracked.record = record
    if (!action) {
      if (state.lockHolder === tracked) state.lockHolder = undefined
      tracked.listed = undefined
      return wake()
    }
    world.log(`${job.slice(0, 6)} ${JSON.stringify(action)}`)
    const process = all
    let hasEnded = false
    perform(job, tracked, action, (result) => {
      if (!hasEnded) later(1, () => follow(job, tracked, result), process)
      hasEnded = true
    })
  }

  function perform(job: string, tracked: Tracked, action: Action, then: Then): void {
    const stored = state.jobs.get(job)!
    const { placeholder } = stored
    const refresh = (): void => {
      const listed = list()
      tracked.listed &&= listed ?? tracked.listed
      then(listed ? done : failed)
    }
    const report = (update: NativeUpdate, signed?: SignedJob): void => {
      const [daemon, process] = [machine.process, all]
      if (!daemon) return then(failed)
      time.after(timeoutMs, () => then(failed))
      time.after(world.requestMs(), () => {
        if (machine.process !== daemon) return then(failed)
        const event = {
          kind: 'nativeUpdated',
          job: job as JobId,
          update,
          ...(signed && { signed }),
        } as const
        federation.ask(machine, (request) => ({ ...event, request }))(({ kind }) => {
          placeholder.reported?.()
          if (kind === 'done') later(1, refresh, process)
          else then(failed)
        })
      })
    }
    /** The controller executes a command that it has received, also after the caller's timeout. */
    const command = (execute: () => Ranges | void): void => {
      const waitMs =
        ownJobs.silentMs() + random.between(10, 300) * (ownJobs.silentMs() > 0 ? 20 : 1)
      if (waitMs > timeoutMs) time.after(timeoutMs, () => then(failed))
      time.after(waitMs, () => then({ kind: 'done', tasks: execute() ?? [] }))
    }
    switch (action.kind) {
      case 'lock': {
        if (overflow) return refresh()
        const acquire = (waitedMs: number): void => {
          if (state.lockHolder) {
            return waitedMs > lockWaitMs
              ? then(failed)
              : void later(200, () => acquire(waitedMs + 200))
          }
          if (machine.process) state.lockHolder = tracked
          refresh()
        }
        return acquire(0)
      }
      case 'unlock':
        state.lockHolder = undefined
        return then(done)
      case 'prepare': {
        const signed = stored.snapshot()
        const cancel = later(world.uploadMs(), () => {
          tracked.abort = undefined
          // [NATIVE-18] An upload may time out.
          if (random.between(0, 20) === 0) return then({ kind: 'failed', reason: 'timeout' })
          report({ copy: { tasks_max: action.tasksMax } }, signed)
        })
        tracked.abort = () => {
          cancel()
          then(failed)
        }
        return
      }
      case 'compare':
        return void later(random.between(10, 500), () =>
          then(stored.current.has(action.snapshot) ? done : { kind: 'stale', path: 'input' }),
        )
      case 'report':
        return report(action.update)
      case 'leave':
        return report({
          leave: { tasks: formatRanges(action.tasks), fence: action.fence! },
        })
      case 'claim':
        return placeholder.awaitClaim
          ? placeholder.awaitClaim(action.tasks, (tasks) => then({ kind: 'done', tasks }))
          : command(() => placeholder.claim(action.tasks))
      case 'release': {
        if (placeholder.releaseLocally?.()) return then(done)
        const { resume } = placeholder
        const away = subtractRanges(state.claims.get(job)!.tasks, action.tasks)
        return command(() => (resume ? resume(away) : placeholder.release(action.tasks)))
      }
      case 'observe':
      case 'finish':
        return command(() => placeholder[action.kind](action.tasks))
      case 'throttle':
        return command(() => placeholder.throttle(action.tasks))
      case 'close':
        if (list()?.open.includes(job) === false) {
          state.jobs.delete(job)
          all.delete(job)
          placeholder.close()
        }
        return then(done)
      case 'abort':
        throw new Error('an abort has no outcome of its own')
    }
  }

  return {
    wake,
    crash(downMs) {
      if ([...all.values()].some((one) => one === state.lockHolder)) state.lockHolder = undefined
      overflow?.crash(downMs)
      all = new Map()
      stalledUntilMs = time.now() + downMs
      dueMs = Infinity
      wake()
    },
    stall(milliseconds) {
      overflow?.stall(milliseconds)
      stalledUntilMs = Math.max(stalledUntilMs, time.now() + milliseconds)
    },
  }
}
