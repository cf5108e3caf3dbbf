// Simulates one job in Slurm, with its proxies. The controller saves each change a few seconds late,
// and a crash loses the rest. Only a start on a compute node is never lost.

import type { SeenJob, SeenProxy } from '../../../../protocol/agent/proxy-types.ts'
import { minuteMs } from '../../../../protocol/base/units.ts'
import type { Random } from '../../random.ts'
import type { VirtualTime } from '../../virtual-time.ts'

export interface Controller {
  /** How much longer it responds to nothing. */
  silentMs(): number
  bootEpochMs(): number
}

/** The job's place in the queue of its own partitions. */
export interface HomeQueue {
  setQueued(isQueued: boolean): void
  startedState(): 'running' | 'ended' | undefined
}

export interface SlurmWorld {
  readonly time: VirtualTime
  readonly random: Random
  readonly controller: Controller
  readonly home: HomeQueue
  /** The job's time limit. Without one, a running proxy needs no timer. */
  readonly minutes: number | undefined
  log(text: string): void
}

export interface JobRecord extends Omit<SeenJob, 'partition' | 'mayRequeue' | 'isArrayTask'> {
  /** The exit code, or why Slurm has ended the job. */
  readonly ending?: number | 'cancelled' | 'timeout' | undefined
}

type Mutable<Value> = { -readonly [Key in keyof Value]: Value[Key] }

/** A proxy and its directory. */
export interface Proxy extends Mutable<SeenProxy> {
  readonly restarts: number
  readonly startEpochMs: number
  /** The time limit that the service is asked for. */
  limit?: number | undefined
}

export type SlurmJob = ReturnType<typeof openSlurmJob>

const saveMs = [200, 5_000] as const
const startMs = [500, 2_500] as const
/** Slurm delays a requeued job until its credential has expired. */
const requeuedStartMs = [10_000, 120_000] as const
const killWaitMs = 30_000
const limitPollMs = 30_000
const terminatedCode = 143

/** `changed` is called after each change of the record or of the proxy. */
export function openSlurmJob(world: SlurmWorld, changed: () => void) {
  const { time, random, controller, home, minutes, log } = world
  let record: JobRecord = {
    state: 'pending',
    isOnProxyNodes: false,
    restarts: 0,
    startEpochMs: 0,
    minutes,
    isHeld: false,
  }
  let saved = record
  let unsavedEnding: JobRecord['ending']
  let eligibleEpochMs = 0
  let pids = 0
  let callOffSave: (() => void) | undefined

  const whenUp = (delayMs: number, then: () => void): void =>
    void time.after(delayMs, () =>
      controller.silentMs() > 0 ? whenUp(controller.silentMs() + random.int(15_000), then) : then(),
    )

  function read(): JobRecord {
    const state = record.isOnProxyNodes ? undefined : home.startedState()
    if (state) saved = record = { ...record, state }
    return record
  }

  function change(fields: Partial<JobRecord>): void {
    record = { ...read(), ...fields }
    unsavedEnding = fields.ending ?? unsavedEnding
    log(`slurm: ${JSON.stringify(fields)}`)
    callOffSave ??= time.after(random.between(...saveMs), () => {
      callOffSave = undefined
      saved = record
      unsavedEnding = undefined
      changed()
    })
    schedule()
  }

  function schedule(): void {
    const { state, isOnProxyNodes, isHeld } = record
    if (!home.startedState()) home.setQueued(state === 'pending' && !isOnProxyNodes && !isHeld)
    const delayMs = state === 'pending' ? Math.max(0, eligibleEpochMs - time.now()) : 0
    whenUp(delayMs + random.between(...startMs), proceed)
    changed()
  }

  function proceed(): void {
    const { state, isOnProxyNodes, isHeld, restarts, ending } = read()
    const { proxy } = job
    if (proxy?.isAlive) {
      // The node reports a job that the controller does not know, and is ordered to end it.
      const isKnown = state !== 'pending' && isOnProxyNodes && proxy.restarts === restarts
      if (!isKnown || state === 'completing') terminate(proxy)
    } else if (state === 'completing') {
      eligibleEpochMs = time.now() + random.between(...requeuedStartMs)
      change({ state: ending === undefined ? 'pending' : 'ended' })
    } else if (state === 'pending' && isOnProxyNodes && !isHeld && time.now() >= eligibleEpochMs)
      startProxy()
  }

  function startProxy(): void {
    const proxy: Proxy = {
      pid: ++pids,
      restarts: record.restarts,
      startEpochMs: time.now(),
      isAlive: true,
      isDone: false,
      isRerun: job.proxy?.isDone === true,
      empty: ['stdout'],
      claimant: undefined,
      signals: [],
    }
    job.proxy = proxy
    job.hasOutput = false
    change({ state: 'running', startEpochMs: time.now() })
    if (minutes !== undefined) whenUp(random.int(limitPollMs), () => enforceLimit(proxy))
  }

  function enforceLimit(proxy: Proxy): void {
    if (!proxy.isAlive) return
    whenUp(limitPollMs, () => enforceLimit(proxy))
    const { state, isOnProxyNodes, startEpochMs, minutes: own = Infinity } = read()
    // The first check of a controller is a full period after its start.
    const dueEpochMs = Math.max(
      startEpochMs + own * minuteMs,
      controller.bootEpochMs() + limitPollMs,
    )
    if (state === 'running' && isOnProxyNodes && time.now() >= dueEpochMs)
      stop({ ending: 'timeout' })
  }

  function terminate(proxy: Proxy): void {
    if (!proxy.isAlive || proxy.signals.includes('TERM')) return
    proxy.signals = [...proxy.signals, 'TERM']
    time.after(killWaitMs, () => exit(proxy))
    changed()
  }

  function exit(proxy: Proxy, report?: () => void): void {
    if (!proxy.isAlive) return
    proxy.isAlive = false
    log(`proxy ${proxy.pid} has exited`)
    changed()
    whenUp(random.int(300), () => {
      const { state, isOnProxyNodes, restarts } = read()
      const isCurrent = isOnProxyNodes && restarts === proxy.restarts && job.proxy?.isAlive !== true
      if (state === 'running' && isCurrent) report?.()
      else proceed()
    })
  }

  function stop(fields: Partial<JobRecord>): void {
    change({ ...fields, state: 'completing' })
    if (job.proxy) terminate(job.proxy)
  }

  /** Returns false if Slurm refuses. */
  function requeue(isHeld = false): boolean {
    const { state, isOnProxyNodes, restarts } = read()
    if (!isOnProxyNodes || (state !== 'running' && state !== 'ended')) return false
    stop({ restarts: restarts + 1, ending: undefined, isHeld })
    return true
  }

  const job = {
    proxy: undefined as Proxy | undefined,
    /** The output file has the run's output. Slurm empties it when it starts the job. */
    hasOutput: false,
    read,
    isSaved: (): boolean => read() === saved,
    change,
    whenUp,
    requeue,
    cancel(): void {
      const { state, isOnProxyNodes } = read()
      if (state !== 'ended' && isOnProxyNodes) stop({ ending: 'cancelled' })
    },
    endProxy(proxy: Proxy, code: number | undefined): void {
      time.after(random.between(1, 50), () => {
        proxy.isDone ||= proxy.isAlive && code !== undefined
        exit(proxy, () => change({ state: 'ended', ending: code ?? terminatedCode }))
      })
    },
    /** [PROXY-5] The hook requeues the job. */
    killProxy(): void {
      if (job.proxy) exit(job.proxy, requeue)
    },
    /** Returns the record that the crash has lost, if any. */
    restore(): JobRecord | undefined {
      const lost = read()
      callOffSave?.()
      callOffSave = undefined
      if (lost === saved) return undefined
      record = saved
      log(`slurm: restored ${JSON.stringify(record)}`)
      schedule()
      // Its owner cancels the job again, or Slurm notices its time limit again.
      const ending = lost.ending ?? unsavedEnding
      unsavedEnding = undefined
      if (typeof ending === 'string' && record.isOnProxyNodes)
        time.after(controller.silentMs(), () => stop({ ending }))
      return lost
    },
  }
  return job
}
