// Simulates the users of a federation who submit native jobs: each job enters its home's scheduler,
// is registered with the daemon, and is then left to its owner's agent. With overflow, that agent
// registers it.

import type { JobId } from '../../../protocol/base/ids.ts'
import type { SignedJob } from '../../../protocol/rules/jobs/job.ts'
import { seededRandom } from '../random.ts'
import { signedJob, zeroEpochMs, type Federation, type Started } from '../swf/federation.ts'
import type { TraceJob } from '../swf/workload.ts'
import { startAgent, type Agent, type AgentWorld, type StoredJob, type UserState } from './agent.ts'
import { openOverflow, type Overflow } from './overflow.ts'
import { openOwnJobs, type OwnJob } from './own-jobs.ts'

export type Way = 'native' | 'overflow'

export interface NativeUser {
  readonly site: number
  readonly state: UserState
  readonly agents: readonly Agent[]
  readonly overflow: Overflow | undefined
}

interface Submitted extends Pick<StoredJob, 'throttle' | 'current'> {
  readonly own: OwnJob
  readonly owner: NativeUser
  /** The daemon's latest job for each task. */
  readonly ids: Map<number, JobId>
}

interface Options extends Partial<
  Pick<AgentWorld, 'requestMs' | 'uploadMs' | 'isLazy' | 'decide' | 'judge' | 'log'>
> {
  readonly seed: number
  /** Each has an agent. */
  readonly loginNodes?: number
  readonly pausesArrays?: boolean
  /** The kind that is reported to the daemons. Default: PBS if it pauses arrays, and otherwise Slurm. */
  readonly scheduler?: string
}

export type NativeUsers = ReturnType<typeof openNativeUsers>

const retryMs = 5_000
const withoutInputs = { place: 'home', inputs: '', inputs_bytes: 0 } as const

export function openNativeUsers(federation: Federation, options: Options) {
  const { time, machines } = federation
  const {
    seed,
    loginNodes = 1,
    pausesArrays,
    scheduler = pausesArrays ? 'pbs' : 'slurm',
    ...more
  } = options
  const random = seededRandom(seed, 'native users')
  const startedAtHome: Started[] = []
  const users = new Map<string, NativeUser>()
  const owners = new Map<string, NativeUser>()
  const submitted: Submitted[] = []
  /** The job and the task that each forwarded job stands for. */
  const origins = new Map<TraceJob, Pick<Started, 'job' | 'task'>>()
  const registered = new Map<JobId, { readonly job: TraceJob; readonly task?: number }>()
  const homes = machines.map((machine, at) =>
    openOwnJobs(machine, random, ({ trace: job }, task) =>
      startedAtHome.push({ job, task, at, startMs: time.now() - zeroEpochMs }),
    ),
  )
  let [signatures, slurmIds] = [0, 0]
  const sign = (trace: TraceJob, change: Parameters<typeof signedJob>[2]) =>
    signedJob(trace, ++signatures, { policy: federation.policy, ...change })

  federation.watchWrites((machine, writes) => {
    for (const { table, key, value } of writes) {
      const owner = table === 'jobs' ? owners.get(key) : undefined
      if (!owner) continue
      for (const agent of owner.agents) agent.wake()
      const job = owner.state.jobs.get(key)
      const before = machine.disk.get('jobs', key)
      if (job && hereIn(before) !== hereIn(value)) job.placeholder.reported?.()
    }
  })

  function userOf(site: number, user: string, way: Way): NativeUser {
    const known = users.get(`${site} ${user} ${way}`)
    if (known) return known
    const machine = machines[site]!
    const state: UserState = { user, jobs: new Map(), claims: new Map() }
    const world: AgentWorld = {
      federation,
      machine,
      ownJobs: homes[site]!,
      random,
      self: () => federation.selfOf(machine),
      requestMs: () => 5,
      uploadMs: () => random.between(200, 3_000),
      log: () => undefined,
      ...more,
    }
    const overflow =
      way === 'overflow' ? openOverflow(world, state, () => agents[0]!.wake()) : undefined
    const agents: Agent[] = Array.from({ length: overflow ? 1 : loginNodes }, () =>
      startAgent(world, state, overflow),
    )
    const created = { site, state, agents, overflow }
    users.set(`${site} ${user} ${way}`, created)
    return created
  }

  function snapshotOf(trace: TraceJob, name: string, current: Set<string>): SignedJob {
    const signed = sign(trace, { place: 'remote', name })
    federation.addInputs(signed.id, trace)
    current.add(signed.id)
    return signed
  }

  function submitToOverflow(trace: TraceJob, throttle: number | undefined): void {
    const { user, name } = sign(trace, withoutInputs).document
    const owner = userOf(trace.site, user, 'overflow')
    const own = homes[trace.site]!.submit(owner.overflow!.scanSoon, trace, throttle)
    const [current, ids] = [new Set<string>(), new Map<number, JobId>()]
    const singles = own.tasks.map((_, task) => {
      const { tasks: __, ...single } = trace
      origins.set(single, { job: trace, task })
      return single
    })
    const registration = (task: number): SignedJob => {
      const job = sign(singles[task]!, { ...withoutInputs, place: 'remote', name })
      owners.set(job.id, owner)
      ids.set(task, job.id)
      registered.set(job.id, { job: trace, task })
      return job
    }
    const snapshot = (task: number): SignedJob => snapshotOf(singles[task]!, name, current)
    owner.overflow!.add({ own, current, registration, snapshot }, () => ++slurmIds)
    submitted.push({ own, owner, throttle, current, ids })
  }

  function submitNative(trace: TraceJob, throttle: number | undefined): void {
    const machine = machines[trace.site]!
    const job = sign(trace, withoutInputs)
    const owner = userOf(trace.site, job.document.user, 'native')
    const current = new Set<string>()
    const own = homes[trace.site]!.submit(job.id, trace, throttle)
    const stored: StoredJob = {
      placeholder: {
        ...homes[trace.site]!.placeholderOf(own),
        ...(pausesArrays && trace.tasks && homes[trace.site]!.pausesOf(own)),
      },
      throttle,
      current,
      snapshot: () => snapshotOf(trace, job.document.name, current),
    }
    owners.set(job.id, owner)
    registered.set(job.id, { job: trace })
    const ids = new Map(own.tasks.map((_, task) => [task, job.id]))
    submitted.push({ own, owner, throttle, current, ids })
    const number = ++slurmIds
    register(job.id, () => {
      const event = {
        kind: 'jobSubmitted',
        job,
        number,
        native: { id: number, scheduler },
      } as const
      federation.ask(machine, (request) => ({ ...event, request }))((answer) => {
        if (answer.kind !== 'submitted') throw new Error(`not taken: ${JSON.stringify(answer)}`)
      })
    })
    /** Repeats the request until the daemon has stored the job. */
    function register(id: JobId, send: () => void, waitedMs = 0): void {
      if (machine.disk.get('jobs', id) === undefined) {
        if (waitedMs % retryMs === 0) send()
        return void time.after(100, () => register(id, send, waitedMs + 100))
      }
      owner.state.jobs.set(id, stored)
      homes[trace.site]!.report(own)
      for (const agent of owner.agents) agent.wake()
    }
  }

  return {
    homes,
    submitted,
    startedAtHome,
    startedElsewhere: (): Started[] =>
      federation.started.map((one) => ({ ...one, ...origins.get(one.job) })),
    /** Returns what the user has submitted, given a task of the daemon. */
    originOf: ({ job, task }: { job: JobId; task: number }) => ({ task, ...registered.get(job)! }),
    users: () => [...users.values()],
    /** Ends the present agents, which would retry while the daemons are down. */
    stop(): void {
      for (const { state, overflow } of users.values()) {
        state.jobs.clear()
        overflow?.stop()
      }
    },
    /** Submits the job when its time comes. */
    submit(trace: TraceJob, way: Way, throttle?: number): void {
      const submitNow = way === 'native' ? submitNative : submitToOverflow
      time.after(zeroEpochMs + trace.submitMs - time.now(), () => submitNow(trace, throttle))
    },
  }
}

function hereIn(job: unknown): string {
  return JSON.stringify((job as { native?: { here: unknown } } | undefined)?.native?.here)
}
