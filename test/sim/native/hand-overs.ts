// `--kind hand-over`: native and forwarded jobs at busy sites, with crashes and stalls of the agents,
// controllers and daemons, with refusing and broken hosts, and with slow transfers. Most faults aim at
// the moment at which a copy is at its gate. Proxies are killed, requeued and held. Every fourth seed has
// arrays of short tasks, lost messages, and faults that aim at their blocks.

import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import type { HomeTask } from '../../../protocol/machine/model/home-records.ts'
import { taskKey, type CoreTables } from '../../../protocol/machine/model/tables.ts'
import { commitReasons } from '../../../protocol/rules/jobs/task-reason.ts'
import { auditExports } from '../audit/audits.ts'
import { startExports } from '../audit/exports.ts'
import { requireThat } from '../checks/oracle.ts'
import { seededRandom, type Random } from '../random.ts'
import { crash, rows, type Machine } from '../site/machine.ts'
import {
  atRest,
  openFederation,
  outage,
  requireConserved,
  zeroEpochMs,
  type Federation,
} from '../swf/federation.ts'
import { runMsOf, type TraceJob } from '../swf/workload.ts'
import type { AgentWorld } from './agent.ts'
import { disturbBlocks, submitArrays, watchBlocks } from './blocks.ts'
import { openNativeUsers, type NativeUsers, type Way } from './native-users.ts'
import { disturbProxies, type Repeated } from './proxy-faults.ts'

export interface HandOverOptions extends Pick<AgentWorld, 'decide'> {
  readonly trace?: (line: string) => void
}

const minuteMs = 60_000
const workloadMs = 20 * minuteMs
const restMsMax = 6 * 60 * minuteMs
const cores = 8
const hostKinds = ['good', 'good', 'good', 'refusing', 'broken', 'slow', 'cannot stage'] as const
const fails = { reason: 'invalid_run', detail: 'lost an update' } as const
/** A run is repeated at home or anywhere, fails, or fails after it was done. */
const rejections: readonly ReturnType<NonNullable<AgentWorld['judge']>>[] = [
  [{ miss: 'needed a file', fails }],
  [{ miss: 'needed a file', is_sent: 1, fails }],
  [{ fails: { ...fails, reason: 'results_not_applied' } }],
  [{}, { fails }, { fails }],
]

/** Throws if a check fails. */
export async function runHandOvers(seed: number, { trace, decide }: HandOverOptions = {}) {
  const random = seededRandom(seed, 'hand-over')
  const kinds = Array.from({ length: random.between(2, 4) }, () => random.pick(hostKinds))
  const hasBlocks = seed % 4 === 2
  if (hasBlocks) kinds[1] = 'good'
  const sites = kinds.map((kind) => ({
    processors: cores,
    reservesForAll: true,
    refuses: () => kind === 'refusing',
    failsAtOnce: () => kind === 'broken',
  }))
  let messages = 0
  const sent = (): void => {
    messages++
  }
  const federation = openFederation(sites, {
    seed,
    queueAheadPermille: 1_000,
    hasGates: true,
    sent,
    loss: hasBlocks && seed % 5 !== 0 ? 10 : 0,
  })
  const { time, machines } = federation
  const world = { time, machines, profile: { seed }, healed: false }
  const exports = startExports(world, 2 * minuteMs)
  const log = (text: string): void => trace?.(`${(time.now() - zeroEpochMs) / 1_000} ${text}`)
  const isFaulty = (): boolean => seed % 5 !== 0 && time.now() < zeroEpochMs + workloadMs
  const stalls = machines.map(() => ({ untilMs: 0 }))
  const verdicts = seededRandom(seed, 'verdicts')
  const natives = openNativeUsers(federation, {
    seed,
    pausesArrays: seed % 3 === 0 && !hasBlocks,
    loginNodes: random.between(1, 2),
    requestMs: () =>
      isFaulty() && random.bernoulli(hasBlocks ? 10 : 100) ? random.int(90_000) : 5,
    uploadMs: () => random.int(random.bernoulli(100) && !hasBlocks ? 3 * minuteMs : 2_000),
    judge: () =>
      isFaulty() && verdicts.bernoulli(hasBlocks ? 4 : 250) ? verdicts.pick(rejections) : [{}],
    log,
    ...(decide && { decide }),
  })
  const prepareDaemon = (at: number): void =>
    delayEvents(machines[at]!, kinds[at]!, stalls[at]!, random)
  for (const at of machines.keys()) prepareDaemon(at)
  const ways: Way[] = seed % 2 === 0 ? ['native'] : ['native', 'overflow', 'overflow']
  const jobs = hasBlocks
    ? submitArrays(federation, natives, random)
    : submitWorkload(federation, natives, random, ways)

  const outcomes = { crashes: 0, stalls: 0, edits: 0 }
  const inject = (at: number): void => {
    if (!isFaulty()) return
    const forMs = random.int(random.pick([2_000, 20_000, 150_000]))
    const agents = natives.users().flatMap((user) => (user.site === at ? user.agents : []))
    const fault = random.pick([
      'agent crash',
      'agent stall',
      'controller',
      'crash',
      'stall',
      'edit',
    ])
    log(`fault at site ${at}: ${fault} for ${forMs} ms`)
    outcomes[fault === 'edit' ? 'edits' : fault.endsWith('crash') ? 'crashes' : 'stalls']++
    if (fault === 'agent crash') for (const agent of agents) agent.crash(random.int(forMs + 1))
    else if (fault === 'agent stall' && agents.length > 0) random.pick(agents).stall(forMs)
    else if (fault === 'controller') natives.homes[at]!.silence(forMs)
    else if (fault === 'stall')
      stalls[at]!.untilMs = Math.max(stalls[at]!.untilMs, time.now() + forMs)
    else if (fault === 'edit' && natives.submitted.length > 0)
      random.pick(natives.submitted).current.clear()
    else if (fault === 'crash' && machines[at]!.process) {
      crash(machines[at]!, outage)
      time.after(forMs, () => {
        federation.start(machines[at]!)
        prepareDaemon(at)
        natives.homes[at]!.reportAll()
      })
    }
  }
  for (let count = 0; count < 6; count++) {
    time.after(random.int(workloadMs), () => inject(random.int(machines.length)))
  }
  const repeated =
    seed % 2 === 0 ? [] : disturbProxies(federation, natives, { seed, isFaulty, log })
  const { disturb, cancelled, lapsed } = disturbBlocks(federation, natives, { random, log })
  const blocks = watchBlocks(federation, (block) => {
    if (!hasBlocks || !isFaulty()) return
    if (random.bernoulli(500)) time.after(random.int(3_000), () => disturb(block))
    if (random.bernoulli(300))
      time.after(random.int(3_000), () => inject(random.int(machines.length)))
  })
  const holding = new Set<string>()
  const discarded: HomeTask[] = []
  let commits = 0
  federation.watchWrites((machine, writes) => {
    commits++
    for (const { table, key, value } of writes) {
      if (table === 'homeTasks' && value) {
        const [task, before] = [
          value as HomeTask,
          machine.disk.get(table, key) as HomeTask | undefined,
        ]
        requireThat(
          !before?.discarded || !!task.discarded,
          'MISS-9',
          () => `${key} has lost its run`,
        )
        const isNew = task.discarded?.tranche !== before?.discarded?.tranche
        if (isNew && task.discarded!.report.exit_code === 0 && task.state !== 'failed')
          discarded.push(task)
      }
      const races = table === 'jobs' ? (value as CoreTables['jobs'] | undefined)?.races : undefined
      for (const { task, stage } of races ?? []) {
        const name = `${key} ${task} ${stage.untilEpochMs}`
        if (stage.kind !== 'holding' || holding.has(name)) continue
        holding.add(name)
        const at = random.bernoulli(750)
          ? machines.findIndex((one) => one === machine)
          : random.int(machines.length)
        if (random.bernoulli(hasBlocks ? 10 : 250)) time.after(random.int(1_500), () => inject(at))
      }
    }
  })

  const isOver = (): boolean =>
    natives.submitted.length === jobs.length &&
    natives.users().every(({ state, overflow }) => overflow?.isIdle() ?? state.jobs.size === 0) &&
    machines.every(({ process }) => process) &&
    atRest(machines)
  try {
    time.runUntil(zeroEpochMs + workloadMs)
    world.healed = true
    federation.network.calm()
    while (!isOver() && time.now() < zeroEpochMs + restMsMax) time.runUntil(time.now() + minuteMs)
    // A command that was sent to a silent controller may still take effect.
    time.runUntil(time.now() + 3 * minuteMs)
    const isBroken = (at: number): boolean => kinds[at] === 'broken'
    const elsewhere = natives.startedElsewhere().filter(({ at }) => !isBroken(at))
    check(federation, natives, {
      elsewhere,
      discarded,
      repeated: [...repeated, ...lapsed],
      cancelled,
    })
    requireThat(isOver(), 'law 5', () => 'an agent or a daemon still has work')
    requireConserved(machines)
    const forwarded = natives.submitted.flatMap(({ own, owner }) =>
      owner.overflow ? own.trace : [],
    )
    const { crashes, ...faults } = outcomes
    const starts = [...natives.startedAtHome, ...elsewhere].map(({ startMs }) => startMs)
    return {
      audits: await auditExports(world, exports, 1),
      sites: kinds.length,
      jobs: jobs.length,
      commits,
      messages,
      crashes,
      virtualMs: time.now() - zeroEpochMs,
      hash: sha256Hex(starts.join()).slice(0, 16),
      outcomes: {
        'tasks ran at home': natives.startedAtHome.length,
        'ran elsewhere': elsewhere.length,
        'of them forwarded': elsewhere.filter(({ job }) => forwarded.includes(job)).length,
        'failed early elsewhere': federation.started.length - elsewhere.length,
        'discarded by their owners': discarded.length,
        'held or undone in Slurm': repeated.length,
        'reached a gate': holding.size,
        'left in blocks': blocks.tasks,
        'returned from blocks': blocks.returned,
        'lapsed at a silent host': lapsed.length,
        ...faults,
      },
    }
  } catch (error) {
    const replay = `npm run sim -- --kind hand-over --seed ${seed} --trace`
    throw new Error(`seed ${seed} (${kinds.join(', ')}): ${(error as Error).message}\n${replay}`, {
      cause: error,
    })
  }
}

function submitWorkload(
  { time, machines }: Federation,
  natives: NativeUsers,
  random: Random,
  ways: readonly Way[],
): TraceJob[] {
  const draw = (runMsMax: number) => {
    const runMs = random.between(1_000, runMsMax)
    const site = random.bernoulli(400) ? 0 : random.int(machines.length)
    return {
      site,
      submitMs: random.int(workloadMs),
      runMs,
      walltimeSeconds: Math.ceil(runMs / 400),
    }
  }
  for (let count = 0; count < 4 * machines.length; count++) {
    const other = { ...draw(6 * minuteMs), cores, guest: false }
    time.after(other.submitMs, () =>
      machines[other.site]!.scheduler.submitNative(other, () => other.runMs),
    )
  }
  return Array.from({ length: 12 }, (_, at) => {
    const tasks = random.bernoulli(300) ? random.between(2, 30) : undefined
    const job: TraceJob = {
      ...draw(tasks ? minuteMs : 4 * minuteMs),
      user: random.pick(['ada', 'bob']),
      cores: random.pick([1, 2, 4]),
      ...(tasks && { tasks }),
    }
    natives.submit(
      job,
      ways[at % ways.length]!,
      tasks && random.bernoulli(300) ? random.between(2, 6) : undefined,
    )
    return job
  })
}

/** Stalls a daemon, gives its results a record, and makes the transfers to its site slow or fail. */
function delayEvents(
  { process, world }: Machine,
  kind: (typeof hostKinds)[number],
  stall: { readonly untilMs: number },
  random: Random,
): void {
  const { loop } = process!
  const push = loop.push.bind(loop)
  const deliver: typeof push = (event) => {
    const leftMs = stall.untilMs - world.time.now()
    if (leftMs > 0) world.time.after(leftMs, () => deliver(event))
    else if (process!.alive) push(event)
  }
  loop.push = (event) => {
    if (event.kind === 'resultTaken') return deliver({ ...event, hasLookups: true })
    if (event.kind !== 'trancheStaged') return deliver(event)
    const { tranche } = event
    const failure = {
      kind: 'trancheStagingFailed',
      tranche,
      permanent: true,
      detail: 'no space',
    } as const
    if (kind === 'cannot stage') return deliver(failure)
    world.time.after(kind === 'slow' ? random.int(4 * minuteMs) : 0, () => deliver(event))
  }
}

function check(
  { machines }: Federation,
  natives: NativeUsers,
  {
    elsewhere,
    discarded,
    repeated,
    cancelled,
  }: {
    elsewhere: Federation['started']
    discarded: readonly HomeTask[]
    repeated: readonly Repeated[]
    cancelled: readonly Repeated[]
  },
): void {
  const runs = [...natives.startedAtHome, ...elsewhere]
  for (const [number, { own, owner, throttle, ids }] of natives.submitted.entries()) {
    const machine = machines[owner.site]!
    for (const [task, { state }] of own.tasks.entries()) {
      const id = ids.get(task)
      const name = `job ${id?.slice(0, 6) ?? number}`
      const repeats = discarded.filter((one) => {
        const origin = natives.originOf(one)
        return origin.job === own.trace && origin.task === task
      })
      const all = runs
        .filter((one) => one.job === own.trace && one.task === task)
        .toSorted((a, b) => a.startMs - b.startMs)
        .slice(repeats.length)
      const excused = repeated.filter((one) => one.own === own && one.task === task).length
      const sites = all.slice(Math.min(excused, all.length - 1)).map(({ at }) => at)
      requireThat(
        sites.length <= 1,
        'law 2',
        () => `task ${task} of ${name} ran at ${sites.join(' and ')}`,
      )
      requireThat(
        state !== 'held' && state !== 'paused' && state !== 'proxy',
        'NATIVE-5',
        () =>
          `task ${task} of ${name} is still held: ${stateText(machine, id!, owner.overflow ? 0 : task)}`,
      )
      const withdrawn = cancelled.filter((one) => one.own === own).map((one) => one.task)
      requireThat(
        sites.length === 1 || withdrawn.includes(task),
        'law 1',
        () => `task ${task} of ${name} has not run`,
      )
      const record = rows(machine, 'jobs').find((one) => one.id === id)
      const rejected = rows(machine, 'homeTasks').filter(
        ({ job, reason }) => job === id && commitReasons.some((one) => one === reason),
      ).length
      requireThat(
        !record || record.failed === rejected,
        'COMMIT-4',
        () => `${name} miscounts its failures`,
      )
      // The daemon's job of a forwarded task ends when the task starts at home.
      const how =
        owner.overflow && sites[0] === owner.site ? 'cancelled' : rejected > 0 ? 'failed' : 'done'
      const isWithdrawn =
        how === 'done' && !!record?.cancelled && record.cancelled <= withdrawn.length
      const isRight =
        !record ||
        (record.state.kind === 'ended' && record.state.how === (isWithdrawn ? 'cancelled' : how))
      requireThat(isRight, 'NATIVE-6', () => `${name} is not ${how}: ${record!.note}`)
    }
    if (repeated.some((one) => one.own === own)) continue
    const starts = runs.filter(({ job }) => job === own.trace)
    const atOnce = (ms: number): number =>
      starts.filter(({ startMs, task }) => startMs <= ms && ms < startMs + runMsOf(own.trace, task))
        .length
    const most = Math.max(...starts.map(({ startMs }) => atOnce(startMs)))
    requireThat(
      most <= (throttle ?? most),
      'NATIVE-4',
      () => `job ${number} ran ${most} tasks at once, not ${throttle}`,
    )
  }
}

function stateText(machine: Machine, job: JobId, task: number): string {
  const { state, host, detail } = (machine.disk.get('homeTasks', taskKey(job, task)) ??
    {}) as Partial<HomeTask>
  return `the daemon has it as ${state} at ${host} (${detail})`
}
