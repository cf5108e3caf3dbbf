// Simulates the agent's work for the proxy of one Slurm job. The production step decides. Each action
// takes time, and a request that was sent takes effect even if the agent has crashed.

import { proxyStateOf, released, type Forwarded } from '../../../../protocol/agent/proxy-record.ts'
import type {
  NextPass,
  ProxyAction,
  ProxyOutcome,
  Run,
  SeenJob,
  Tending,
} from '../../../../protocol/agent/proxy-types.ts'
import { proxyStep } from '../../../../protocol/agent/proxy.ts'
import { unreachable } from '../../../../protocol/base/assert.ts'
import { minuteMs } from '../../../../protocol/base/units.ts'
import { uncommittedExitCode } from '../../../../protocol/rules/jobs/task-reason.ts'
import { requireThat } from '../../checks/oracle.ts'
import type { Process } from './process.ts'
import { openService } from './service.ts'
import { openSlurmJob, type Proxy, type SlurmWorld } from './slurm-job.ts'

export interface Daemon {
  /** Returns undefined while the daemon is down. */
  run(job: string): Run | null | undefined
  isCopiedBack(job: string): boolean
  /** These concern the record of the copy-back. */
  copiedTasks(job: string): number | undefined
  replaceRecord(job: string): void
  /** With a reason, the results are discarded. A daemon that is down does not respond. */
  cancel(job: string, why: string | undefined, done: () => void): void
}

export interface ForwardingWorld extends SlurmWorld {
  readonly id: number
  readonly process: Process
  readonly daemon: Daemon
  /** The job's `Requeue` flag. */
  readonly mayRequeue?: boolean
  /** The decision, which a test may replace with a faulty one. */
  readonly step?: typeof proxyStep | undefined
  /** The job, its proxy or its record has changed. */
  changed(): void
  /** The service lists the job no more. */
  barred(): void
  /** [FORWARD-10] A proxy has given up on the agent. */
  proxyReturned?(): void
  /** [FORWARD-14] The job may fail, because something is lost, or it may not run again. */
  hasLoss?(): boolean
}

/** What a crash of the agent loses. */
interface Memory {
  tending: Tending
  run?: Run | null | undefined
  hasLaunch?: boolean
  isBusy?: boolean
  isWoken?: boolean
  callOff?: () => void
  /** Called if the present pass delivers the outcome. */
  onDelivery?: (() => void) | undefined
}

/** Without an outcome, the action has failed. */
type Then = (outcome: ProxyOutcome | undefined) => void

export type Forwarding = ReturnType<typeof openForwarding>

const pauseMs = { soon: 700, later: 2_000, attached: 10_000 }
const timeoutMs = 20_000
const startMsMax = 40_000
/** A minute, and the longest series of faults. */
const awaitingMinutesMax = 20
/** [FORWARD-10] */
const silenceMs = { extension: 20_000, return: 2 * minuteMs }

export function openForwarding(world: ForwardingWorld) {
  const {
    id,
    time,
    random,
    controller,
    process,
    daemon,
    log,
    step = proxyStep,
    mayRequeue = true,
  } = world
  const slurm = openSlurmJob(world, () => {
    service.scanSoon()
    if (slurm.proxy?.isAlive && slurm.proxy !== watched) watchAgent((watched = slurm.proxy))
    if (stored ?? slurm.proxy) wake()
    world.changed()
  })
  const service = openService(world, slurm, world.barred)
  let stored: Forwarded | undefined
  let memory: Memory = { tending: {} }
  let watched: Proxy | undefined
  /** The daemon's job whose outcome the latest proxy was given. */
  let delivered: string | undefined
  let deliveredCode: number | undefined

  const later = (milliseconds: number, then: () => void) =>
    time.after(milliseconds, process.bind(then))

  function watchAgent(proxy: Proxy): void {
    if (!proxy.isAlive || world.minutes === undefined) return
    time.after(5_000, () => watchAgent(proxy))
    const elapsedMinutes = Math.floor((time.now() - proxy.startEpochMs) / minuteMs)
    const isAwaiting = stored?.pid === proxy.pid && proxyStateOf(stored).kind === 'awaiting'
    requireThat(
      !isAwaiting || elapsedMinutes < awaitingMinutesMax,
      'FORWARD-4',
      () => 'a proxy waits too long for a copy',
    )
    if (process.silenceMs() < silenceMs.extension) return
    proxy.limit = elapsedMinutes + 2
    service.scanSoon()
    if (process.silenceMs() < silenceMs.return || proxy.claimant === 'agent') return
    const hasLeft = stored?.pid === proxy.pid && stored.job !== undefined
    requireThat(!hasLeft, 'FORWARD-10', () => 'a proxy returns a job that has left')
    if (!proxy.claimant) world.proxyReturned?.()
    proxy.claimant = 'proxy'
    slurm.whenUp(500, () => service.return(false))
  }

  function store(record: Forwarded | undefined): void {
    const before = stored
    stored = record
    if (record?.pid !== before?.pid) memory.hasLaunch = false
    if (record?.job !== before?.job || record?.isDone) memory.run = undefined
    log(`stored: ${proxyStateOf(record).kind}`)
    world.changed()
    wake()
  }

  function wake(afterMs = 50): void {
    memory.isWoken = true
    if (memory.isBusy) return
    memory.callOff?.()
    memory.callOff = later(afterMs, () => {
      if (memory.isBusy) return
      Object.assign(memory, { isBusy: true, isWoken: false })
      advance(slurm.proxy && { proxy: slurm.proxy, found: { ...slurm.proxy } })
    })
  }

  function advance(pass: { proxy: Proxy; found: Proxy } | undefined, outcome?: ProxyOutcome): void {
    const seen = {
      proxy: pass?.found,
      run: memory.run,
      isCopiedBack: !!memory.run && daemon.isCopiedBack(stored!.job!),
      copiedTasks: stored?.job === undefined ? undefined : daemon.copiedTasks(stored.job),
      recordDirectory: '',
      provisionalDirectory: undefined,
      hasGrant: service.hasGrant(),
      hasLaunch: memory.hasLaunch === true,
      activeMs: process.activeMs(),
      outcome,
    }
    const { record, next } = step(id, { ...memory.tending, stored }, seen, time.now())
    if (record.stored !== stored) store(record.stored)
    memory.tending = record
    if (typeof next === 'string') return endPass(next)
    if (next.kind !== 'observe' && next.kind !== 'comment') log(`agent: ${JSON.stringify(next)}`)
    let hasEnded = false
    const resume = process.bind<ProxyOutcome | undefined>((result) =>
      result ? advance(pass, result) : endPass('later'),
    )
    perform(next, pass?.proxy, (result) => {
      if (!hasEnded) time.after(1, () => resume(result))
      hasEnded = true
    })
  }

  function endPass(next: NextPass): void {
    Object.assign(memory, { isBusy: false, onDelivery: undefined })
    const isQuiet =
      next === 'later' && slurm.proxy?.isAlive && memory.tending.job?.state === 'running'
    if (memory.isWoken) wake()
    else if (next === 'never') memory.tending = {}
    else if (!isQuiet) wake(pauseMs[next])
    else if (world.minutes !== undefined || controller.silentMs() > 0) wake(pauseMs.attached)
  }

  /** A command of Slurm, or a request to the service. */
  function command(execute: () => ProxyOutcome | void, then: Then, isOptional = false): void {
    const sentEpochMs = time.now()
    const attempt = (): void => {
      if (controller.silentMs() > 0) {
        if (time.now() < sentEpochMs + timeoutMs) time.after(2_000, attempt)
        else then(isOptional ? {} : undefined)
        return
      }
      const outcome = execute() ?? {}
      time.after(random.between(5, 200), () => then(outcome))
    }
    time.after(random.between(5, 800), attempt)
  }

  function seenJob(): SeenJob {
    return { ...slurm.read(), partition: 'grid-proxy', mayRequeue, isArrayTask: false }
  }

  function perform(action: ProxyAction, proxy: Proxy | undefined, then: Then): void {
    const live = proxy?.isAlive ? proxy : undefined
    switch (action.kind) {
      case 'observe':
      case 'query':
        return command(() => ({ job: seenJob() }), then)
      case 'readBoot':
        return command(() => ({ bootEpochMs: controller.bootEpochMs() }), then)
      case 'readDigest':
        return then(live ? { digest: 'script' } : {})
      case 'readLaunch':
        memory.hasLaunch = live !== undefined
        return then({})
      case 'claim':
        return then((proxy!.claimant ??= 'agent') === 'agent' ? {} : { refusal: 'too late' })
      case 'extend':
      case 'stopExtending':
        proxy!.limit = action.kind === 'extend' ? action.minutes : undefined
        service.scanSoon()
        return then({})
      case 'end':
        if (live && action.code !== undefined) checkDelivery(action.code)
        if (live) slurm.endProxy(live, action.code)
        return then({})
      case 'kill':
        if (live) slurm.killProxy()
        return then({})
      case 'remove':
        if (slurm.proxy?.isAlive || slurm.proxy !== proxy) return then({ refusal: 'in use' })
        slurm.proxy = undefined
        world.changed()
        return then({})
      case 'cancelRun':
      case 'withdraw':
        if (daemon.run(action.job) === undefined) return then(undefined)
        time.after(timeoutMs, () => then(undefined))
        return daemon.cancel(action.job, 'why' in action ? action.why : undefined, () => then({}))
      case 'restoreOutput':
        if (daemon.run(stored!.job!) === undefined) return then(undefined)
        slurm.hasOutput = true
        return then({})
      case 'replaceRecord':
        daemon.replaceRecord(stored!.job!)
        return then({})
      case 'cancelJob':
        return command(slurm.cancel, then)
      case 'comment':
        return command(service.comment, then, true)
      case 'return':
        return command(() => ({ refusal: service.return(action.isTemporary === true) }), then)
      case 'requeue':
        return command(() => ({ refusal: service.requeue() }), then)
      case 'lowerLimit':
        return command(() => ({ refusal: service.lowerLimit(action.minutes) }), then)
      case 'signal':
      case 'note':
      case 'cause':
      case 'copyBack':
        return void time.after(random.int(500), () => then({}))
      case 'fail':
        return then(undefined)
      default:
        return unreachable(action)
    }
  }

  function checkDelivery(code: number): void {
    const isChanged = delivered !== undefined && delivered === stored?.job && code !== deliveredCode
    requireThat(
      !isChanged || !slurm.hasOutput,
      'FORWARD-14',
      () => 'a delivered outcome has changed',
    )
    ;[delivered, deliveredCode] = [stored?.job, code]
    memory.onDelivery?.()
    if (code === uncommittedExitCode && world.hasLoss?.()) return
    requireThat(delivered !== undefined, 'FORWARD-14', () => 'a job fails although nothing is lost')
    const task = (daemon.run(delivered!) ?? memory.run)?.task
    requireThat(daemon.isCopiedBack(delivered!), 'FORWARD-6', () => 'the results are not in place')
    const mayLackOutput = code !== 0 && world.hasLoss?.() === true
    requireThat(slurm.hasOutput || mayLackOutput, 'FORWARD-8', () => 'the output has been emptied')
    const isRight = !task || (code === 0) === (task.state === 'done') || task.reason !== undefined
    requireThat(isRight, 'FORWARD-6', () => `a run that is ${task?.state} has the code ${code}`)
  }

  function awaitingProxy(): Proxy | undefined {
    const { proxy } = slurm
    const isSeen = memory.hasLaunch && memory.tending.job?.state === 'running'
    const isAwaiting = isSeen && proxyStateOf(stored).kind === 'awaiting' && service.hasGrant()
    return isAwaiting && proxy?.isAlive && proxy.pid === stored!.pid ? proxy : undefined
  }

  return {
    slurm,
    service,
    stored: (): Forwarded | undefined => stored,
    delivered: (): string | undefined => delivered,
    /** A pass that has begun does not see a later signal to the proxy. */
    ifPassDelivers(then: () => void): void {
      if (memory.isBusy) memory.onDelivery = then
    },
    /** The agent has nothing left to do. */
    isIdle: (): boolean => !stored && !slurm.proxy,
    /** Reads the daemon's row. */
    refresh(): void {
      const run = stored?.job === undefined || stored.isDone ? undefined : daemon.run(stored.job)
      if (run === undefined || JSON.stringify(run) === JSON.stringify(memory.run)) return
      memory.run = run
      wake()
    },
    loseRecord(): void {
      stored = undefined
    },
    /** Follows a crash of the process. */
    restart(): void {
      memory = { tending: {} }
      if (stored ?? slurm.proxy) wake()
    },
    /** [FORWARD-4] The hand-over's claim: has the job moved, and waits for its proxy. */
    claim(job: string, then: (isClaimed: boolean) => void): void {
      const untilMs = process.activeMs() + startMsMax
      const poll = (): void => {
        const proxy = awaitingProxy()
        if (!proxy && service.hasGrant() && process.activeMs() < untilMs)
          return void later(100, poll)
        const isClaimed = proxy !== undefined && (proxy.claimant ??= 'agent') === 'agent'
        if (isClaimed) store({ ...stored!, job })
        slurm.hasOutput ||= isClaimed
        then(isClaimed)
      }
      if (awaitingProxy()) poll()
      else command(service.move, process.bind(poll))
    },
    /** Returns false if the job has no proxy yet, so that the service must move it back. */
    releaseLocally(job: string): boolean {
      if (stored?.job === job) store(released(stored))
      return stored !== undefined
    },
  }
}
