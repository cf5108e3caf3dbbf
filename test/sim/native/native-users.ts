// Simulates the users of a federation who submit native jobs: each job enters its home's scheduler,
// is registered with the daemon, and is then left to its owner's agent.

import type { JobId } from '../../../protocol/base/ids.ts'
import { seededRandom } from '../random.ts'
import { signedJob, zeroEpochMs, type Federation, type Started } from '../swf/federation.ts'
import type { TraceJob } from '../swf/workload.ts'
import { startAgent, type Agent, type AgentWorld, type StoredJob, type UserState } from './agent.ts'
import { openOwnJobs } from './own-jobs.ts'

export interface NativeUser {
  readonly site: number
  readonly state: UserState
  readonly agents: readonly Agent[]
}

interface Options extends Partial<
  Pick<AgentWorld, 'requestMs' | 'uploadMs' | 'isLazy' | 'decide' | 'log'>
> {
  readonly seed: number
  /** Each has an agent. */
  readonly loginNodes?: number
}

export type NativeUsers = ReturnType<typeof openNativeUsers>

const retryMs = 5_000

export function openNativeUsers(federation: Federation, options: Options) {
  const { time, machines } = federation
  const { seed, loginNodes = 1, ...more } = options
  const random = seededRandom(seed, 'native users')
  const startedAtHome: Started[] = []
  const users = new Map<string, NativeUser>()
  const owners = new Map<string, NativeUser>()
  const submitted: (StoredJob & { readonly owner: NativeUser })[] = []
  const homes = machines.map((machine, at) =>
    openOwnJobs(machine, random, ({ trace: job }, task) =>
      startedAtHome.push({ job, task, at, startMs: time.now() - zeroEpochMs }),
    ),
  )
  let signatures = 0

  federation.watchWrites((machine, writes) => {
    for (const { table, key, value } of writes) {
      const owner = table === 'jobs' ? owners.get(key) : undefined
      if (!owner) continue
      for (const agent of owner.agents) agent.wake()
      const job = owner.state.jobs.get(key)
      const before = machine.disk.get('jobs', key)
      if (job && hereIn(before) !== hereIn(value)) homes[owner.site]!.report(job.own)
    }
  })

  function userOf(site: number, user: string): NativeUser {
    const known = users.get(`${site} ${user}`)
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
    const created = {
      site,
      state,
      agents: Array.from({ length: loginNodes }, () => startAgent(world, state)),
    }
    users.set(`${site} ${user}`, created)
    return created
  }

  function submitNow(trace: TraceJob, throttle: number | undefined): void {
    const machine = machines[trace.site]!
    const sign = (change: Parameters<typeof signedJob>[2]) =>
      signedJob(trace, ++signatures, { policy: federation.policy, ...change })
    const job = sign({ place: 'home', inputs: '', inputs_bytes: 0 })
    const owner = userOf(trace.site, job.document.user)
    const current = new Set<string>()
    const stored: StoredJob = {
      own: homes[trace.site]!.submit(job.id, trace, throttle),
      throttle,
      current,
      snapshot() {
        const signed = sign({ place: 'remote', name: job.document.name })
        federation.addInputs(signed.id, trace)
        current.add(signed.id)
        return signed
      },
    }
    owners.set(job.id, owner)
    submitted.push({ ...stored, owner })
    register(job.id, () => {
      const id = submitted.findIndex(({ own }) => own === stored.own) + 1
      const event = {
        kind: 'jobSubmitted',
        job,
        number: id,
        native: { id, scheduler: 'slurm' },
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
      homes[trace.site]!.report(stored.own)
      for (const agent of owner.agents) agent.wake()
    }
  }

  return {
    homes,
    submitted,
    startedAtHome,
    users: () => [...users.values()],
    /** Ends the present agents, which would retry while the daemons are down. */
    stop(): void {
      for (const { state } of users.values()) state.jobs.clear()
    },
    /** Submits the job when its time comes. */
    submit(trace: TraceJob, throttle?: number): void {
      time.after(zeroEpochMs + trace.submitMs - time.now(), () => submitNow(trace, throttle))
    },
  }
}

function hereIn(job: unknown): string {
  return JSON.stringify((job as { native?: { here: unknown } } | undefined)?.native?.here)
}
