// Simulates what overflow adds to the hand-over: the service's scans of the queue, the registration
// of each listed task as a job of its own, and the proxy as its placeholder.

import type { JobId } from '../../../protocol/base/ids.ts'
import type { Ranges } from '../../../protocol/base/ranges.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import type { SignedJob } from '../../../protocol/rules/jobs/job.ts'
import type { AgentWorld, UserState } from './agent.ts'
import type { OwnJob, Placeholder } from './own-jobs.ts'

/** A job that lists the overflow partition. */
export interface ConsentingJob {
  readonly own: OwnJob
  readonly current: Set<string>
  /** Each call returns another job, which has only this task. */
  registration(task: number): SignedJob
  snapshot(task: number): SignedJob
}

interface SlurmTask {
  readonly job: ConsentingJob
  readonly task: number
  readonly slurmId: number
  registered?: SignedJob | undefined
  hasLeft?: true
  /** It has returned for a lasting reason. */
  stays?: true
}

export type Overflow = ReturnType<typeof openOverflow>

const scanMs = [2_000, 5_000] as const
const proxyStartMs = [1_000, 3_000] as const
/** The proxy of a move that took effect after its release goes back to the queue. */
const unclaimedMsMax = 60_000
const listedMax = 256
const [windowMin, windowMax] = [4, 64]
const notListed = 'it no longer waits'
const onlyTask: Ranges = [[0, 0]]

/** Serves one user. `wake` wakes the agent on the proxy machine. */
export function openOverflow(world: AgentWorld, state: UserState, wake: () => void) {
  const { federation, machine, ownJobs, random } = world
  const { time } = federation
  const jobs = new Set<readonly SlurmTask[]>()
  const registered = new Set<SlurmTask>()
  let listed = new Set<SlurmTask>()
  let isScanDue = false

  const stateOf = ({ job, task }: SlurmTask) => job.own.tasks[task]!.state
  const recordOf = (id: JobId) => machine.disk.get('jobs', id) as CoreTables['jobs'] | undefined

  function scanSoon(): void {
    if (!isScanDue) time.after(random.between(...scanMs), scan)
    isScanDue = true
  }

  function scan(): void {
    isScanDue = false
    if (ownJobs.silentMs() > 0) return scanSoon()
    for (const tasks of jobs)
      if (tasks.every((one) => stateOf(one) === 'exited')) jobs.delete(tasks)
    const windows = [...jobs].flatMap((tasks) => {
      const size = Math.min(windowMax, windowMin + tasks.filter(({ hasLeft }) => hasLeft).length)
      return tasks.filter((one) => stateOf(one) === 'ready' && !one.stays).slice(-size)
    })
    listed = new Set(windows.slice(0, listedMax))
    wake()
  }

  function proxyOf(one: SlurmTask, id: JobId): Placeholder {
    const { own } = one.job
    const tasks: Ranges = [[one.task, one.task]]
    return {
      observe: () => (stateOf(one) === 'ready' ? onlyTask : []),
      claim() {
        ownJobs.startProxy(own, tasks)
        time.after(unclaimedMsMax, () => {
          const isClaimed = one.registered && state.claims.has(one.registered.id)
          if (!isClaimed) ownJobs.endProxy(own, tasks, 'blocked')
        })
        return stateOf(one) === 'proxy' ? onlyTask : []
      },
      claimMs: () => random.between(...proxyStartMs),
      release: () => ownJobs.endProxy(own, tasks, 'blocked'),
      throttle() {
        throw new Error('the scheduler counts a proxy toward the limit of its array')
      },
      finish() {
        const hasReturned = recordOf(id)!.proxy!.returnedBecause !== undefined
        if (!hasReturned) one.hasLeft = true
        ownJobs.endProxy(own, tasks, hasReturned ? 'blocked' : 'exited')
      },
      close() {
        const { returnedBecause = notListed, isTemporary } = recordOf(id)!.proxy!
        if (returnedBecause !== notListed && !isTemporary) one.stays = true
        one.registered = undefined
        registered.delete(one)
        listed.delete(one)
        scanSoon()
      },
    }
  }

  function register(one: SlurmTask, job: SignedJob): void {
    const id = one.slurmId
    federation.ask(machine, (request) => ({
      kind: 'jobSubmitted',
      request,
      job,
      number: id,
      native: { id, scheduler: 'slurm' },
      proxy: { id, partition: 'grid', defaulted: [], hasHome: true },
    }))((answer) => {
      if (answer.kind !== 'submitted') throw new Error(`not taken: ${JSON.stringify(answer)}`)
      wake()
    })
  }

  return {
    scanSoon,
    add(job: ConsentingJob, nextId: () => number): void {
      jobs.add(job.own.tasks.map((_, task) => ({ job, task, slurmId: nextId() })))
    },
    isIdle: (): boolean => jobs.size === 0 && registered.size === 0,
    hasWork: (): boolean => listed.size > 0 || registered.size > 0,
    stop(): void {
      for (const set of [jobs, registered, listed]) set.clear()
    },
    /** Runs in each round of the agent. */
    tend(): void {
      for (const one of listed) {
        one.registered ??= one.job.registration(one.task)
        registered.add(one)
      }
      for (const one of registered) {
        const { id } = one.registered!
        const record = recordOf(id)
        if (!record) register(one, one.registered!)
        else if (!state.jobs.has(id)) {
          state.jobs.set(id, {
            placeholder: proxyOf(one, id),
            throttle: undefined,
            current: one.job.current,
            snapshot: () => one.job.snapshot(one.task),
          })
        } else if (!listed.has(one) && record.state.kind === 'open' && !state.claims.has(id)) {
          const event = { kind: 'nativeUpdated', job: id, update: { stays: notListed } } as const
          federation.ask(machine, (request) => ({ ...event, request }))(wake)
        }
      }
    },
  }
}
