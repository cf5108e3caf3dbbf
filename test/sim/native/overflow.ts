// Simulates what overflow adds to the hand-over: the service's scans of the queue, the registration
// of each listed task as a job of its own, and the proxy as its placeholder. proxy/ has the rest.

import { nativeSummary } from '../../../node/views/jobs/native/native-view.ts'
import { taskRow } from '../../../node/views/jobs/task-row.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import type { Ranges } from '../../../protocol/base/ranges.ts'
import { draft } from '../../../protocol/base/tables.ts'
import { taskKey, type CoreTables } from '../../../protocol/machine/model/tables.ts'
import type { SignedJob } from '../../../protocol/rules/jobs/job.ts'
import type { AgentWorld, UserState } from './agent.ts'
import type { OwnJob, Placeholder } from './own-jobs.ts'
import { openForwarding, type Daemon, type Forwarding } from './proxy/forwarding.ts'
import { openProcess } from './proxy/process.ts'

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
  /** From its first move on. */
  forwarding?: Forwarding
  hasLeft?: true
  /** It has returned for a lasting reason. */
  stays?: true
}

export type Overflow = ReturnType<typeof openOverflow>

const scanMs = [2_000, 5_000] as const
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
  const process = openProcess(time)
  const daemon = daemonOf(world)
  /** The tasks that have been moved, and those of them for which the agent has work. */
  const moved = new Set<SlurmTask>()
  const tended = new Set<SlurmTask>()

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

  function forwardingOf(one: SlurmTask): Forwarding {
    const { own } = one.job
    const tasks: Ranges = [[one.task, one.task]]
    moved.add(one)
    return (one.forwarding ??= openForwarding({
      id: one.slurmId,
      time,
      random,
      process,
      daemon,
      controller: ownJobs,
      minutes: undefined,
      log: (text) => world.log(`job ${one.slurmId}: ${text}`),
      home: {
        setQueued: (isQueued) =>
          isQueued ? ownJobs.endProxy(own, tasks, 'blocked') : ownJobs.startProxy(own, tasks),
        startedState: () =>
          own.tasks[one.task]!.startedMs === undefined
            ? undefined
            : stateOf(one) === 'exited'
              ? 'ended'
              : 'running',
      },
      barred: () => void (one.stays = true),
      changed() {
        const { slurm, isIdle } = one.forwarding!
        if (isIdle()) tended.delete(one)
        else tended.add(one)
        const { state: now, isOnProxyNodes } = slurm.read()
        if (now === 'ended' && isOnProxyNodes && slurm.isSaved() && stateOf(one) === 'proxy') {
          one.hasLeft = true
          ownJobs.endProxy(own, tasks, 'exited')
        }
        scanSoon()
      },
    }))
  }

  const hasGrant = ({ forwarding }: SlurmTask): boolean => forwarding?.service.hasGrant() === true

  function proxyOf(one: SlurmTask, id: JobId): Placeholder {
    return {
      observe: () => (stateOf(one) === 'ready' || hasGrant(one) ? onlyTask : []),
      claim() {
        throw new Error('a claim waits for the proxy')
      },
      awaitClaim: (_, then) => forwardingOf(one).claim(id, (is) => then(is ? onlyTask : [])),
      releaseLocally: () => forwardingOf(one).releaseLocally(id),
      release: () => forwardingOf(one).service.moveBack(),
      throttle() {
        throw new Error('the scheduler counts a proxy toward the limit of its array')
      },
      finish: () => undefined,
      close() {
        const { proxy, native } = recordOf(id)!
        const { returnedBecause = notListed, isTemporary } = proxy!
        const isRefused = returnedBecause !== notListed && !isTemporary
        if (isRefused && native!.away.length === 0) one.stays = true
        one.registered = undefined
        registered.delete(one)
        listed.delete(one)
        scanSoon()
      },
    }
  }

  function isOutdated(one: SlurmTask): boolean {
    return !listed.has(one) && !hasGrant(one) && one.forwarding?.stored()?.job === undefined
  }

  function register(one: SlurmTask, job: SignedJob): void {
    const id = one.slurmId
    federation.ask(machine, (request) => ({
      kind: 'jobSubmitted',
      request,
      job,
      number: id,
      native: { id, scheduler: 'slurm' },
      proxy: { id, partition: 'grid', hasHome: true },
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
    isIdle: (): boolean => jobs.size + registered.size + tended.size === 0,
    hasWork: (): boolean => listed.size + registered.size + tended.size > 0,
    stop(): void {
      for (const set of [jobs, registered, listed, tended]) set.clear()
      process.crash(0)
    },
    stall: process.stall,
    crash(downMs: number): void {
      process.crash(downMs)
      for (const { forwarding } of moved) forwarding!.restart()
    },
    /** The tasks that have been moved, and have not ended. */
    forwarded: () =>
      [...moved]
        .filter((one) => stateOf(one) !== 'exited')
        .map(({ job, task, forwarding }) => ({ own: job.own, task, slurm: forwarding!.slurm })),
    /** Runs in each round of the agent. */
    tend(): void {
      for (const { forwarding } of tended) forwarding!.refresh()
      for (const one of listed) {
        if (one.forwarding?.stored() ?? hasGrant(one)) continue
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
        } else if (record.state.kind === 'open' && !state.claims.has(id) && isOutdated(one)) {
          const event = { kind: 'nativeUpdated', job: id, update: { stays: notListed } } as const
          federation.ask(machine, (request) => ({ ...event, request }))(wake)
        }
      }
    },
  }
}

/** A job ends only after its owner's check, which stands for the copy-back. */
function daemonOf({ federation, machine }: AgentWorld): Daemon {
  const recordOf = (id: string) => machine.disk.get('jobs', id) as CoreTables['jobs'] | undefined
  return {
    run(id) {
      if (!machine.process) return undefined
      const view = draft<CoreTables>(machine.process.loop.tables)
      const job = view.get('jobs', id as JobId)
      if (!job) return null
      const task = view.get('homeTasks', taskKey(job.id, 0))
      return {
        state: job.state.kind === 'ended' ? job.state.how : 'active',
        note: job.note,
        task: task && taskRow(task),
        ...nativeSummary(view, job),
        ...(job.state.kind === 'ended' && { endedEpochMs: job.lastProgressEpochMs }),
      }
    },
    isCopiedBack: (id) => (recordOf(id)?.state.kind ?? 'ended') === 'ended',
    copiedTasks: () => 0,
    replaceRecord: () => undefined,
    cancel(id, stays, done) {
      const job = id as JobId
      federation.ask(machine, (request) =>
        stays === undefined
          ? { kind: 'cancelRequested', request, job }
          : { kind: 'nativeUpdated', request, job, update: { stays } },
      )(done)
    },
  }
}
