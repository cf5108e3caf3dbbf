// `--kind proxy`: forwarded jobs with crashes of the controller, the agent and the proxy, and with
// requeues, holds, cancellations, and lost jobs and records. Most faults follow within seconds of a change of the job.
//
// The daemon is a small model, so that a seed takes milliseconds. `--kind hand-over` runs the same
// proxies with the production daemon.

import type { Run, RunTask } from '../../../../protocol/agent/proxy-types.ts'
import { withdrawalMsMax } from '../../../../protocol/agent/proxy.ts'
import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import { hourMs, minuteMs } from '../../../../protocol/base/units.ts'
import { uncommittedExitCode } from '../../../../protocol/rules/jobs/task-reason.ts'
import { requireThat } from '../../checks/oracle.ts'
import { seededRandom, type Random } from '../../random.ts'
import { virtualTime, type VirtualTime } from '../../virtual-time.ts'
import { openForwarding, type Daemon, type Forwarding, type ForwardingWorld } from './forwarding.ts'
import { openProcess } from './process.ts'

export interface ProxyOptions extends Pick<ForwardingWorld, 'step'> {
  readonly trace?: (line: string) => void
}

type Fate = (typeof fates)[number]
type Fault = (typeof faults | typeof losses)[number]

/** A job at the daemon. */
interface Sent {
  readonly fate: Fate
  task: RunTask
  endedEpochMs?: number
  isCopiedBack: boolean
  /** The daemon no longer has it. */
  isLost?: boolean
  /** The record of its copy-back. */
  record: 'intact' | 'lost' | 'replaced'
  returnedBecause?: string
  /** When the daemon was asked to cancel it. */
  cancelledEpochMs?: number
}

const jobsPerSeed = 28
/** From this job on, something may be lost, and a job may have `--no-requeue`. */
const lossyId = 21
const startEpochMs = 1_750_000_000_000
const faultsMs = 15 * minuteMs
const minutes = 3
const fates = [
  'done',
  'done',
  'done',
  'fails',
  'walltime',
  'misses',
  'is lost',
  'unplaced',
] as const
const losses = ['lost job', 'lost record', 'lost proxy record'] as const
const faults = [
  ...(['controller crash', 'controller crash', 'agent crash', 'agent crash'] as const),
  ...(['agent stall', 'daemon outage', 'proxy crash', 'requeue', 'hold', 'cancel'] as const),
] as const
/** After each, the job may run again although its run was valid, and before the agent has noticed. */
const causesOfReruns = ['hold', 'undone move', 'second submission', 'return by the proxy'] as const
const rejected = {
  state: 'failed',
  reason: 'results_not_applied',
  exitCode: uncommittedExitCode,
} as const
/** A node registers this long after the controller's start. */
const registrationMs = 30 * minuteMs

/** Throws if a check fails. */
export function runProxies(seed: number, options: ProxyOptions = {}) {
  const outcomes: Record<string, number> = {}
  const count = (name: string): void => void (outcomes[name] = (outcomes[name] ?? 0) + 1)
  let virtualMs = 0
  for (let id = 1; id <= jobsPerSeed; id++) {
    try {
      virtualMs += runJob(id, seededRandom(seed, `proxy ${id}`), count, options)
    } catch (error) {
      const replay = `npm run sim -- --kind proxy --seed ${seed} --trace`
      throw new Error(`seed ${seed}, job ${id}: ${(error as Error).message}\n${replay}`, {
        cause: error,
      })
    }
  }
  const crashes = Object.entries(outcomes).filter(([name]) => name.endsWith('crash'))
  return {
    sites: 2,
    jobs: jobsPerSeed,
    crashes: crashes.reduce((sum, [, times]) => sum + times, 0),
    commits: 0,
    messages: 0,
    audits: {},
    virtualMs,
    hash: sha256Hex(JSON.stringify([virtualMs, outcomes])).slice(0, 16),
    outcomes,
  }
}

/** What the parts of one job's run share. */
interface World {
  readonly time: VirtualTime
  readonly random: Random
  readonly sent: Sent[]
  readonly mayRequeue: boolean
  readonly downUntilMs: { controller: number; daemon: number }
  readonly count: (name: string) => void
  readonly log: (text: string) => void
  readonly events: (Fault | (typeof causesOfReruns)[number])[]
  /** A fault may follow. */
  changed(): void
}

/** Returns the virtual time that it took. */
function runJob(id: number, random: Random, count: World['count'], options: ProxyOptions): number {
  const time = virtualTime(startEpochMs)
  let faultsLeft = random.pick([0, 1, 2, 3, 4, 6])
  const calmUntilEpochMs = startEpochMs + random.pick([0, 10_000, minuteMs, 3 * minuteMs])
  const possible = id < lossyId ? faults : [...faults, ...losses, ...losses]
  const world: World = {
    time,
    random,
    count,
    sent: [],
    mayRequeue: id < lossyId || random.bernoulli(650),
    events: [],
    downUntilMs: { controller: 0, daemon: 0 },
    log: (text) => options.trace?.(`${id} ${(time.now() - startEpochMs) / 1_000} ${text}`),
    changed() {
      const isCalm = time.now() < calmUntilEpochMs || time.now() > startEpochMs + faultsMs
      if (faultsLeft === 0 || isCalm || !random.bernoulli(150)) return
      faultsLeft--
      time.after(random.int(random.pick([100, 3_000, 30_000])), () => inject(random.pick(possible)))
    },
  }
  const process = openProcess(time)
  const home = openHome(world, () => checkStartAtHome(world))
  let bootEpochMs = startEpochMs - hourMs
  let isBarred = false
  const silentMs = (): number => Math.max(0, world.downUntilMs.controller - time.now())
  const daemon = openDaemon(world)
  const forwarding = openForwarding({
    ...world,
    id,
    minutes,
    process,
    home,
    daemon,
    step: options.step,
    controller: { silentMs, bootEpochMs: () => bootEpochMs },
    proxyReturned: () => world.events.push('return by the proxy'),
    hasLoss: () => hasLoss(world),
    barred: () => void (isBarred = true),
  })
  const { slurm, service } = forwarding

  /** The agent's other duties: it reads the daemon's row, and hands over a job that may leave. */
  let isClaiming = false
  let hasCopies = true
  function round(): void {
    time.after(random.between(200, 2_000), process.bind(round))
    forwarding.refresh()
    const isListed = home.isQueued() && !isBarred && !forwarding.stored() && !service.hasGrant()
    if (isClaiming || !hasCopies || !(isListed || (service.hasGrant() && random.bernoulli(20))))
      return
    if (forwarding.stored()?.job !== undefined || slurm.read().state === 'ended') return
    isClaiming = true
    const job = String(world.sent.length)
    // The copy may give up at its gate, so that the proxy waits for another.
    const isGone = random.bernoulli(100)
    forwarding.claim(job, (isClaimed) => {
      isClaiming = false
      if (isClaimed && !isGone) daemon.start()
      else if (!forwarding.releaseLocally(job) && silentMs() === 0) forwarding.service.moveBack()
      if (isGone && random.bernoulli(300)) hasCopies = false
    })
  }

  function register(): void {
    const { state, isOnProxyNodes, startEpochMs: sinceEpochMs } = slurm.read()
    if (state !== 'running' || !isOnProxyNodes || sinceEpochMs > bootEpochMs) return
    requireThat(!forwarding.stored(), 'FORWARD-8', () => 'Slurm waits for a proxy that is gone')
    slurm.requeue()
  }

  function inject(fault: Fault): void {
    const forMs = random.int(random.pick([2_000, 20_000, 150_000]))
    const needsController = ['controller crash', 'requeue', 'hold', 'cancel'].includes(fault)
    if (needsController && silentMs() > 0) return
    // The agent cannot tell whether a controller has saved an end that was reported after its restart.
    if (fault === 'controller crash' && time.now() < bootEpochMs + minuteMs) return
    if (!isPossible(fault, world, forwarding)) return
    world.log(`fault: ${fault}, ${forMs} ms`)
    if (fault === 'controller crash') {
      world.downUntilMs.controller = bootEpochMs = time.now() + forMs
      if (slurm.restore()?.isOnProxyNodes && !slurm.read().isOnProxyNodes)
        world.events.push('undone move')
      time.after(forMs + registrationMs, register)
    } else if (fault === 'lost job' || fault === 'lost record') daemon.lose(fault)
    else if (fault === 'agent crash' || fault === 'lost proxy record') {
      if (fault === 'lost proxy record') forwarding.loseRecord()
      process.crash(forMs)
      isClaiming = false
      forwarding.restart()
      time.after(forMs + random.int(3_000), process.bind(round))
    } else if (fault === 'agent stall') process.stall(forMs)
    else if (fault === 'daemon outage') world.downUntilMs.daemon = time.now() + forMs
    else if (fault === 'proxy crash') slurm.killProxy()
    else if (fault === 'cancel') slurm.cancel()
    else {
      const { ending } = slurm.read()
      if (!slurm.requeue(fault === 'hold')) return
      // A requeue that crosses the delivery of the outcome may cause another run, as it does at home.
      const permitRerun = (): void => void world.events.push('second submission')
      if (ending !== undefined || world.sent.at(-1)?.isCopiedBack || forwarding.stored()?.outcome)
        permitRerun()
      else forwarding.ifPassDelivers(permitRerun)
      if (fault === 'hold' && random.bernoulli(700))
        slurm.whenUp(forMs, () => slurm.read().isHeld && slurm.change({ isHeld: false }))
    }
    world.events.push(fault)
    count(fault)
  }

  home.setQueued(true)
  round()
  let restingMs = 0
  while (restingMs < 3 * minuteMs && time.now() < startEpochMs + faultsMs + 3 * hourMs) {
    time.runUntil(time.now() + minuteMs)
    const { state, isHeld } = slurm.read()
    const isOver = (state === 'ended' || isHeld) && forwarding.isIdle()
    restingMs = isOver ? restingMs + minuteMs : 0
  }
  checkEnd(world, forwarding)
  return time.now() - startEpochMs
}

/** Only the claim of a live proxy shows that its job has left, so no fault follows the loss of its record. */
function isPossible(fault: Fault, { sent, events }: World, { stored, slurm }: Forwarding): boolean {
  if (events.includes('lost proxy record')) return false
  if (!losses.some((one) => one === fault)) return true
  if (stored()?.job !== String(sent.length - 1)) return false
  const { isAlive, claimant, signals } = slurm.proxy ?? {}
  const { state, isOnProxyNodes } = slurm.read()
  const isAttached = !!isAlive && state === 'running' && isOnProxyNodes && slurm.isSaved()
  return fault !== 'lost proxy record' || (isAttached && claimant === 'agent' && !signals?.length)
}

function hasLoss({ sent, events, mayRequeue }: World): boolean {
  const isReturned = !mayRequeue && sent.at(-1)?.returnedBecause !== undefined
  return isReturned || losses.some((one) => events.includes(one))
}

function openHome({ time, random, log }: World, started: () => void) {
  let state: 'running' | 'ended' | undefined
  let dequeue: (() => void) | undefined
  return {
    isQueued: (): boolean => dequeue !== undefined,
    startedState: () => state,
    setQueued(isQueued: boolean): void {
      if (isQueued === (dequeue !== undefined)) return
      dequeue?.()
      dequeue = undefined
      if (!isQueued) return
      dequeue = time.after(random.int(random.pick([10_000, 10 * minuteMs])), () => {
        log('it starts at home')
        dequeue = undefined
        state = 'running'
        time.after(minuteMs, () => (state = 'ended'))
        started()
      })
    },
  }
}

function openDaemon(world: World): Daemon & { start(): void; lose(fault: Fault): void } {
  const { time, random, sent, downUntilMs, log } = world
  const isDown = (): boolean => time.now() < downUntilMs.daemon

  function end(one: Sent, task: Partial<RunTask>): void {
    if (one.endedEpochMs !== undefined) return
    log(`run ${sent.indexOf(one)} ends: ${JSON.stringify(task)}`)
    one.task = { ...one.task, ...task, endedEpochMs: time.now() }
    one.endedEpochMs = time.now()
    copyBack(one)
  }

  function copyBack(one: Sent): void {
    time.after(random.int(random.pick([2_000, 60_000])), () => {
      if (one.isLost || one.record === 'lost' || one.endedEpochMs === undefined) return
      if (one.record === 'replaced' && one.task.state === 'done' && !one.isCopiedBack)
        one.task = { ...one.task, ...rejected }
      one.isCopiedBack = true
      world.changed()
    })
  }

  function finish(one: Sent): void {
    if (one.cancelledEpochMs !== undefined) return
    if (one.fate === 'misses') one.returnedBecause ??= 'it needed a file'
    const reason = ({ walltime: 'walltime', 'is lost': 'attempts_exhausted' } as const)[
      one.fate as 'walltime'
    ]
    if (one.fate === 'done') end(one, { state: 'done', exitCode: 0 })
    else end(one, { state: 'failed', ...(reason ? { reason } : { exitCode: 7 }) })
  }

  return {
    start(): void {
      checkDeparture(world)
      const one: Sent = {
        fate: random.pick(fates),
        task: { state: 'queued', site: 'host' },
        isCopiedBack: false,
        record: 'intact',
      }
      log(`run ${sent.length} leaves: ${one.fate}`)
      sent.push(one)
      time.after(random.int(random.pick([1_000, 90_000])), () => {
        if (one.endedEpochMs !== undefined) return
        if (one.fate === 'unplaced') return finish(one)
        one.task = { ...one.task, state: 'running', startedEpochMs: time.now() }
        world.changed()
        const runMs = minutes * minuteMs
        time.after(one.fate === 'walltime' ? runMs : random.int(runMs), () => finish(one))
      })
    },
    lose(fault): void {
      const one = sent.at(-1)!
      if (fault === 'lost record') return void (one.record = 'lost')
      one.isLost = true
      // Its host ends a run that the home does not know.
      end(one, { state: 'cancelled' })
    },
    copiedTasks(job) {
      const { record, isCopiedBack } = sent[Number(job)]!
      return record === 'intact' ? Number(isCopiedBack) : undefined
    },
    replaceRecord(job): void {
      const one = sent[Number(job)]!
      if (one.record !== 'lost') return
      one.record = 'replaced'
      copyBack(one)
    },
    run(job): Run | null | undefined {
      if (isDown()) return undefined
      const { task, endedEpochMs, returnedBecause, isLost } = sent[Number(job)]!
      if (isLost) return null
      return {
        state: task.state === 'cancelled' ? 'cancelled' : 'active',
        note: '',
        task,
        proxy: { id: job, ...(returnedBecause !== undefined && { returnedBecause }) },
        ...(endedEpochMs !== undefined && { endedEpochMs }),
      }
    },
    isCopiedBack: (job) => sent[Number(job)]!.isCopiedBack,
    cancel(job, why, done): void {
      time.after(random.int(200), () => {
        if (isDown()) return
        const one = sent[Number(job)]!
        if (why !== undefined) one.returnedBecause ??= why
        one.cancelledEpochMs ??= time.now()
        time.after(random.int(10_000), () => end(one, { state: 'cancelled' }))
        done()
      })
    },
  }
}

/** Returns whether a run has had an outcome that counts, so that the job must not run again. */
function isValid({ mayRequeue }: World, { fate, task, isLost, isCopiedBack }: Sent): boolean {
  const hasOutcome = ['done', 'fails', 'walltime'].includes(fate) && (!isLost || isCopiedBack)
  return (hasOutcome || !mayRequeue) && task.startedEpochMs !== undefined
}

function rerunsMax({ events }: World): number {
  return events.filter((event) => causesOfReruns.some((one) => one === event)).length
}

function mayRunAgain(world: World): boolean {
  return world.sent.filter((one) => isValid(world, one)).length <= rerunsMax(world)
}

function checkDeparture(world: World): void {
  const isAlone = world.sent.every((one) => one.endedEpochMs ?? one.cancelledEpochMs)
  requireThat(isAlone, 'law 2', () => 'the job leaves while an earlier run continues')
  requireThat(mayRunAgain(world), 'law 2', () => 'the job leaves again after a valid run')
}

function checkStartAtHome(world: World): void {
  const { time, sent } = world
  requireThat(mayRunAgain(world), 'law 2', () => 'the job starts at home after a valid run')
  if (rerunsMax(world) > 0) return
  const isClean = sent.every(
    ({ task, isCopiedBack, isLost, cancelledEpochMs = Infinity, endedEpochMs = Infinity }) =>
      isLost ||
      task.startedEpochMs === undefined ||
      task.startedEpochMs > cancelledEpochMs - 2_000 ||
      isCopiedBack ||
      time.now() > Math.min(cancelledEpochMs, endedEpochMs) + withdrawalMsMax,
  )
  requireThat(isClean, 'FORWARD-5', () => 'the job starts at home among the files of its other run')
}

function checkEnd(world: World, { slurm, isIdle, delivered }: Forwarding): void {
  const { sent, events, count } = world
  const { state, isHeld, isOnProxyNodes, ending } = slurm.read()
  requireThat(state === 'ended' || isHeld, 'law 1', () => `the job is still ${state}`)
  requireThat(isIdle(), 'law 5', () => 'the agent still has a record or a directory')
  const last = sent.at(-1)
  const outcome = isHeld ? 'held' : isOnProxyNodes ? ending : 'ran at home'
  count(typeof outcome === 'number' ? `exited with ${outcome}` : String(outcome))
  if (outcome === uncommittedExitCode)
    requireThat(hasLoss(world), 'FORWARD-14', () => 'the job fails although nothing is lost')
  else if (typeof outcome === 'number') {
    const expected = { done: 0, fails: 7, walltime: 1, 'is lost': 1 }[last?.fate as 'done']
    const isRight = outcome === expected && delivered() === String(sent.length - 1)
    requireThat(isRight, 'FORWARD-6', () => `exit code ${outcome} for a run that ${last?.fate}`)
    const isLate = last!.fate === 'walltime' && events.length === 0
    requireThat(!isLate, 'FORWARD-6', () => 'a timeout at the host is not recorded as such')
  } else if (outcome === 'timeout') {
    const isRight = last?.fate === 'walltime' && last.isCopiedBack
    requireThat(isRight, 'FORWARD-6', () => `a timeout for a run that ${last?.fate}`)
  } else if (outcome === 'cancelled')
    requireThat(events.includes('cancel'), 'FORWARD-7', () => 'the agent has cancelled the job')
  const isAbandoned = outcome === 'held' || outcome === 'cancelled' || outcome === 'ran at home'
  const isStopped =
    !last || last.isLost || last.cancelledEpochMs || last.returnedBecause || delivered()
  requireThat(
    !isAbandoned || !!isStopped,
    'FORWARD-7',
    () => `its run outlives a job that is ${outcome}`,
  )
}
