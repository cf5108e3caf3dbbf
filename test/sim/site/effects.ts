// Simulates the daemon's effects: staging, submission, collection, fetching and cleanup. Each takes
// virtual time, may fail, and runs once per name at a time. It reports to the core with one event
// if the process still exists. A scheduler executes a request even if the process has died.

import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { SiteName, TrancheId } from '../../../protocol/base/ids.ts'
import { rangesSize, rangesValues, type Ranges } from '../../../protocol/base/ranges.ts'
import { draft } from '../../../protocol/base/tables.ts'
import {
  newParentOutputs,
  withParentOutputs,
} from '../../../protocol/machine/home/inherited-inputs.ts'
import { excludedNodes } from '../../../protocol/machine/host/failures/local-faults.ts'
import { keepsCheckpoints } from '../../../protocol/machine/host/records.ts'
import type { HostCommands } from '../../../protocol/machine/model/control-records.ts'
import type { Effect } from '../../../protocol/machine/model/effects.ts'
import type { BidderResponse, EventOf } from '../../../protocol/machine/model/events.ts'
import { taskKey, type CoreTables } from '../../../protocol/machine/model/tables.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { endsWithCheckpoint, isInterrupted } from '../../../protocol/rules/jobs/run.ts'
import { isSameHolder } from '../../../protocol/rules/jobs/users/account-pool.ts'
import { simulatedStaging } from '../actors/pieces.ts'
import { hasModules } from '../actors/platforms.ts'
import { sourceFailures } from '../actors/sources.ts'
import { requireThat } from '../checks/oracle.ts'
import { outcomeOf } from './batch-scheduler.ts'
import { result, type Machine, type Process } from './machine.ts'
import { hasResult, keepResult, removeTranche, treeOf } from './spool.ts'

type Work = Extract<
  Effect,
  {
    kind:
      | 'stageTranche'
      | 'submitTranche'
      | 'openGate'
      | 'cancelTranche'
      | 'controlTranche'
      | 'collectTask'
      | 'removeTranche'
      | 'collectResult'
      | 'mergeInputs'
      | 'releaseInputs'
  }
>

type EffectOf<Kind extends Effect['kind']> = Extract<Effect, { kind: Kind }>

export function performWork(machine: Machine, process: Process, effect: Work): void {
  const name = workName(effect)
  if (process.busy.has(name)) return
  process.busy.add(name)
  const over = (): void => void process.busy.delete(name)
  switch (effect.kind) {
    case 'stageTranche':
      return stage(machine, process, { id: effect.tranche, over })
    case 'submitTranche':
      return submit(machine, process, { id: effect.tranche, over })
    case 'openGate':
      return openGate(machine, process, { id: effect.tranche, over })
    case 'cancelTranche':
      return cancel(machine, process, { ...effect, over })
    case 'controlTranche':
      return control(machine, process, { ...effect, over })
    case 'collectTask':
      return collect(machine, process, { ...effect, over })
    case 'removeTranche':
      return remove(machine, process, { id: effect.tranche, over })
    case 'collectResult':
      return take(machine, process, { ...effect, over })
    case 'mergeInputs':
      return lay(machine, process, { ...effect, over })
    case 'releaseInputs':
      machine.spool.inputs.delete(effect.job)
      return over()
  }
}

/** The site's pricing program, which responds after a delay and drops some requests. */
export function askBidder(
  machine: Machine,
  process: Process,
  { question, about }: EffectOf<'askBidder'>,
): void {
  const {
    world,
    random,
    profile: { strategy },
  } = machine
  if (strategy?.bid) {
    const answer = strategy.bid(about)
    const answered = { kind: 'bidderAnswered', question, answer } as const
    return void world.time.after(5, () => result(machine, process, answered))
  }
  if (random.bernoulli(100)) return
  const answer = random.pick<BidderResponse>([
    { kind: 'price', factorPermille: random.between(1, 2_200) },
    { kind: 'price' },
    { kind: 'refuse', words: 'not this week' },
    { kind: 'nothing', why: 'it ended with 1' },
  ])
  world.time.after(random.int(1_200), () =>
    result(machine, process, { kind: 'bidderAnswered', question, answer }),
  )
}

/** Some reads take longer than a call waits. */
export function readCalendar(machine: Machine, process: Process): void {
  const {
    world: { time },
    scheduler,
  } = machine
  const node = scheduler.reachable && scheduler.calendar?.()
  time.after(time.now() % 8 === 0 ? 2_000 : 20, () =>
    result(machine, process, {
      kind: 'calendarRead',
      ...(node && { queues: [{ nodes: [node] }] }),
    }),
  )
}

/** Some tests take longer than a call waits. The scheduler refuses at random, so none predicts that. */
export function testRequest(
  machine: Machine,
  process: Process,
  { test, shape }: EffectOf<'testRequest'>,
): void {
  const { time } = machine.world
  const waitSeconds = machine.scheduler.waitSeconds?.(shape)
  const verdict = machine.scheduler.reachable
    ? ({ kind: 'accepted', ...(waitSeconds !== undefined && { waitSeconds }) } as const)
    : ({ kind: 'unknown' } as const)
  time.after(time.now() % 8 === 0 ? 2_000 : 20, () =>
    result(machine, process, { kind: 'requestTested', test, verdict, commands: 1 }),
  )
}

/** No simulated user alters a job's dependencies. */
function mustInherit({ inherits, after = [] }: JobDocument): boolean {
  return inherits === 1 && after.length > 0
}

function workName(effect: Work): string {
  switch (effect.kind) {
    case 'collectTask':
      return `${effect.kind} ${effect.tranche}/${effect.task}`
    case 'controlTranche':
      return `${effect.kind} ${effect.tranche} ${effect.n}`
    case 'collectResult':
      return `${effect.kind} ${effect.job}/${effect.task}`
    case 'mergeInputs':
    case 'releaseInputs':
      return `${effect.kind} ${effect.job}`
    default:
      return `${effect.kind} ${effect.tranche}`
  }
}

interface Named {
  readonly id: TrancheId
  readonly over: () => void
}

function read<K extends keyof CoreTables>(
  process: Process,
  table: K,
  key: string,
): CoreTables[K] | undefined {
  return process.loop.tables.get(table)?.get(key) as CoreTables[K] | undefined
}

function reaches(machine: Machine, other: SiteName): boolean {
  const { site } = machine.identity
  if (other === site) return true
  return (
    machine.world.network.connected(site, other) &&
    machine.world.machine(other)?.process !== undefined
  )
}

function stage(machine: Machine, process: Process, { id, over }: Named): void {
  const { world, random, spool } = machine
  const tranche = read(process, 'hostTranches', id)
  const job = tranche && read(process, 'hostJobs', tranche.contract)
  if (!tranche || !job) return over()
  world.time.after(random.between(5, 3_000), () => {
    over()
    if (!process.alive) return
    const home = world.machine(tranche.home)
    const failed = (permanent: boolean, detail: string): void =>
      result(machine, process, { kind: 'trancheStagingFailed', tranche: id, permanent, detail })
    if (!reaches(machine, tranche.home)) return failed(false, 'the home cannot be reached')
    if (random.bernoulli(world.faults().stagingFails)) {
      return failed(random.bernoulli(150), 'the spool is full')
    }
    if (home?.spool.inputs.has(job.job) !== true) return failed(true, 'the inputs are gone')
    if (tranche.inputs && home.spool.laid.has(tranche.inputs.tree) !== true) {
      return failed(true, 'such inputs were never laid')
    }
    requireThat(
      !mustInherit(job.document) || tranche.inputs !== undefined,
      'INHERIT-4',
      () => `${id} of ${job.job} runs without what its parents left`,
    )
    requireThat(
      !tranche.restarts || (rangesSize(tranche.tasks) === 1 && tranche.inputs !== undefined),
      'RUN-12',
      () => `${id} of ${job.job} runs again without a checkpoint of its own`,
    )
    const bytes = rangesSize(tranche.tasks) * (job.document.data?.task_bytes_max ?? 0)
    requireThat(
      bytes <= 2 ** 32 || rangesSize(tranche.tasks) === 1,
      'DATA-4',
      () => `${id} is too large`,
    )
    const { site } = machine.identity
    // An owner who clears the requirements allows every site.
    const isCleared = read(home.process!, 'jobOrders', job.job)?.changed.requirements === ''
    requireThat(
      tranche.home === site || isCleared || hasModules(world.profile, job.document, site),
      'PLATFORM-5',
      () => `${id} runs at a site without its module`,
    )
    const failures = sourceFailures(
      world.profile,
      job.document,
      machine.identity.site,
      tranche.tasks,
    )
    if (failures.length > 0) {
      return result(machine, process, { kind: 'trancheSourcesFailed', tranche: id, failures })
    }
    cleanAccount(machine, process, id)
    if (job.document.data) {
      process.loop.push({ kind: 'trancheStagingProgressed', tranche: id, staged: simulatedStaging })
    }
    spool.workspaces.add(id)
    result(machine, process, { kind: 'trancheStaged', tranche: id })
  })
}

function cleanAccount(machine: Machine, process: Process, id: TrancheId): void {
  const tranche = read(process, 'hostTranches', id)
  const account = tranche && read(process, 'hostContracts', tranche.contract)?.account
  if (!account) return
  const assignment = read(process, 'poolAccounts', account.name)
  requireThat(
    isSameHolder(account.owner, assignment?.holder),
    'ACCOUNT-3',
    () => `${id} is staged under ${account.name}, which another user holds`,
  )
  if (!assignment || assignment.isClean) return
  for (const [, other] of draft<CoreTables>(process.loop.tables).entries('hostTranches')) {
    const name = read(process, 'hostContracts', other.contract)?.account?.name
    requireThat(
      name !== account.name || (other.phase !== 'submitting' && other.phase !== 'running'),
      'ACCOUNT-5',
      () => `the cleanup of ${name} ends ${other.id}`,
    )
  }
  const { assignedEpochMs } = assignment
  result(machine, process, { kind: 'accountCleaned', account: account.name, assignedEpochMs })
}

function submit(machine: Machine, process: Process, { id, over }: Named): void {
  const { world, random, scheduler } = machine
  const tranche = read(process, 'hostTranches', id)
  const contract = tranche && read(process, 'hostContracts', tranche.contract)
  if (!tranche || !contract) return over()
  const { job, document } = read(process, 'hostJobs', contract.id)!
  machine.jobOfTranche.set(id, job)
  const reader = {
    view: draft<CoreTables>(process.loop.tables),
    now: world.time.now() + machine.skewMs,
  }
  const failed = (detail: string): void => {
    over()
    result(machine, process, { kind: 'trancheSubmitFailed', tranche: id, detail })
  }
  world.time.after(random.int(400), () => {
    if (!scheduler.reachable) return failed('the scheduler does not answer')
    const answer = scheduler.submit({
      tag: id,
      tasks: [...rangesValues(tranche.tasks)],
      cores: contract.cores,
      memoryMib: contract.memoryMib,
      walltimeSeconds: contract.walltimeSeconds,
      guest: tranche.home !== machine.identity.site,
      job: document,
      ...(document.gpus !== undefined && { gpus: document.gpus }),
      ...(tranche.gate && { hasGate: true }),
      excludedNodes: excludedNodes(reader, tranche),
      ...(contract.startEpochMs !== undefined && { startsEpochMs: contract.startEpochMs }),
      ...(contract.noticeSeconds !== undefined && { noticeSeconds: contract.noticeSeconds }),
    })
    world.time.after(random.int(400), () => {
      process.look()
      if (!scheduler.reachable) return failed('no response: unknown whether it was submitted')
      over()
      const why =
        answer === 'busy'
          ? ({ refusal: 'full', detail: 'Requested nodes are busy' } as const)
          : ({ refusal: 'refused', detail: 'no such account' } as const)
      result(
        machine,
        process,
        answer === 'refused' || answer === 'busy'
          ? { kind: 'trancheSubmitRefused', tranche: id, ...why }
          : { kind: 'trancheSubmitted', tranche: id, localId: `local ${id.slice(0, 4)}` },
      )
    })
  })
}

/** The task polls a file, so this needs no scheduler. */
function openGate(machine: Machine, process: Process, { id, over }: Named): void {
  machine.world.time.after(machine.random.int(1_000), () => {
    over()
    machine.scheduler.gates.open(id)
    process.look()
  })
}

function cancel(
  machine: Machine,
  process: Process,
  { tranche, tasks, over }: { tranche: TrancheId; tasks?: Ranges; over: () => void },
): void {
  const { world, random, scheduler } = machine
  world.time.after(random.int(300), () => {
    over()
    if (scheduler.reachable) scheduler.cancel(tranche, tasks)
    process.look()
  })
}

function control(
  machine: Machine,
  process: Process,
  { tranche, n, over }: { tranche: TrancheId; n: number; over: () => void },
): void {
  const { world, random, scheduler } = machine
  const order = read(process, 'hostOrders', tranche)?.open[0]
  if (order?.n !== n) return over()
  const through =
    (machine.disk.get('hostOrders', tranche) as HostCommands | undefined)?.through ?? 0
  requireThat(
    n > through,
    'CONTROL-1',
    () => `${machine.identity.site} does order ${n} of ${tranche} again, ${through} are done`,
  )
  const failed = (detail: string): void => {
    over()
    result(machine, process, { kind: 'commandFailed', tranche, n, detail })
  }
  world.time.after(random.int(300), () => {
    if (!scheduler.reachable) return failed('the scheduler does not answer')
    const words = scheduler.control?.(tranche, order) ?? 'unable: it controls no tasks'
    world.time.after(random.int(300), () => {
      process.look()
      if (!scheduler.reachable) return failed('no response: unknown whether it was done')
      over()
      result(machine, process, { kind: 'commandDone', tranche, n, words })
    })
  })
}

function collect(
  machine: Machine,
  process: Process,
  { tranche, task, over }: { tranche: TrancheId; task: number; over: () => void },
): void {
  const { world, random, spool } = machine
  world.time.after(random.between(1, 600), () => {
    over()
    if (!process.alive) return
    if (random.bernoulli(world.faults().collectFails)) {
      const detail = 'the file system is read-only'
      return result(machine, process, { kind: 'taskCollectFailed', tranche, task, detail })
    }
    if (!spool.workspaces.has(tranche)) {
      throw new Error(`${tranche} is collected without a workspace`)
    }
    const tree = treeOf(tranche, task)
    if (isInterrupted(read(process, 'hostTasks', taskKey(tranche, task))?.how)) {
      const patterns = read(process, 'hostTranches', tranche)?.checkpoint
      requireThat(
        patterns !== undefined,
        'RUN-14',
        () => `${tranche} returns an unwanted checkpoint`,
      )
      // A quarter of the interrupted tasks have saved nothing.
      if (tree < '4') {
        const unreturned = { count: 1, files: [{ path: 'state/', reason: 'unchanged' }] }
        const nothing = { tree: '', treeBytes: 0, missing: [], unreturned } as const
        return result(machine, process, { kind: 'taskCollected', tranche, task, ...nothing })
      }
    }
    keepResult(spool, tranche, tree)
    const { missing } = outcomeOf(world.profile, { tag: tranche, task })
    result(machine, process, {
      kind: 'taskCollected',
      tranche,
      task,
      tree,
      treeBytes: 7,
      missing,
      // The checks of defects count the runs of a task, so nothing else may repeat it.
      ...(world.profile.name !== 'defects' && endOfTree(process, { tranche, task, tree })),
    })
  })
}

/** Some tasks requeue themselves up to twice, and a few leave more than their host can return. */
function endOfTree(
  process: Process,
  { tranche: id, task, tree }: { tranche: TrancheId; task: number; tree: string },
): Pick<EventOf<'taskCollected'>, 'how' | 'unreturned' | 'upload' | 'spoiled' | 'peer'> {
  const tranche = read(process, 'hostTranches', id)
  const document = tranche && read(process, 'hostJobs', tranche.contract)?.document
  if (!tranche || !keepsCheckpoints(document)) return {}
  const draw = Number.parseInt(tree.slice(0, 2), 16)
  const overflow = { bytes: 2, bytes_max: 1, files: 1, files_max: 1 }
  const how = read(process, 'hostTasks', taskKey(id, task))?.how
  if (isInterrupted(how)) return {}
  const hasExited = how === 'exited'
  return {
    ...(hasExited && tranche.restarts! < 2 && draw % 3 === 0 && { how: 'requeued' as const }),
    ...(hasExited &&
      (draw === 100 || draw === 101) && {
        spoiled: { by: draw === 100 ? 'space' : 'recorder', isFree: true },
      }),
    ...(hasExited && draw === 102 && { spoiled: { by: 'file', isFree: false } }),
    // [OUTSIDE-3] The task was stopped before this peer, or has reached it.
    ...(hasExited && draw === 103 && { spoiled: { by: 'network', isFree: true } }),
    ...(hasExited && draw >= 103 && draw < 112 && { peer: '10.9.0.2:80' }),
    ...(draw < 8 && { unreturned: { count: 1, files: [], overflow, kept_until_ms: 1 } }),
    ...(draw > 240 && { upload: { files: 1, bytes: 1, ...(draw > 250 && { error: 'a: 403' }) } }),
  }
}

function remove(machine: Machine, process: Process, { id, over }: Named): void {
  const { world, random, scheduler, spool } = machine
  world.time.after(random.int(200), () => {
    over()
    if (!process.alive) return
    scheduler.forget(id)
    removeTranche(spool, id)
    result(machine, process, { kind: 'trancheRemoved', tranche: id })
  })
}

/** The parents' results must be present by now. The merged inputs form a new tree. */
function lay(
  machine: Machine,
  process: Process,
  {
    job,
    generation,
    tasks,
    over,
  }: Extract<Work, { kind: 'mergeInputs' }> & { readonly over: () => void },
): void {
  const { world, random, spool } = machine
  const view = draft<CoreTables>(process.loop.tables)
  const left = newParentOutputs(view, job)
  world.time.after(random.between(1, 1_000), () => {
    over()
    if (!process.alive) return
    const named = { job, generation, tasks }
    if (random.bernoulli(world.faults().stagingFails)) {
      const detail = 'the spool is full'
      return result(machine, process, {
        kind: 'inputsMergeFailed',
        ...named,
        permanent: random.bernoulli(50),
        detail,
      })
    }
    for (const one of left) {
      const isHere =
        spool.taken.get(`${one.job}/${one.task}`) === one.left || spool.laid.has(one.left)
      requireThat(
        isHere,
        'INHERIT-1',
        () => `${job} inherits from task ${one.task} of ${one.job}, whose result is not here`,
      )
    }
    const known = read(process, 'inherited', job)
    const from = withParentOutputs(known?.from ?? [], left)
    const bytes = from.reduce((sum, { tasks: of }) => sum + rangesSize(of), 0)
    const tree = sha256Hex(JSON.stringify([job, from]))
    spool.laid.add(tree)
    result(machine, process, {
      kind: 'inputsMerged',
      ...named,
      inputs: { tree, bytes },
      past: [],
      from,
    })
  })
}

function take(
  machine: Machine,
  process: Process,
  {
    job,
    task,
    tranche,
    host,
    tree,
    over,
  }: Extract<Work, { kind: 'collectResult' }> & { readonly over: () => void },
): void {
  const { world, random, spool } = machine
  world.time.after(random.between(5, 2_000), () => {
    over()
    if (!process.alive) return
    const named = { job, task, tranche }
    const failed = (detail: string): void =>
      result(machine, process, { kind: 'resultFailed', ...named, detail })
    if (!reaches(machine, host)) return failed('the host cannot be reached')
    const there = world.machine(host)
    if (!there || !hasResult(there.spool, tranche, tree)) return failed('the host has no such tree')
    spool.taken.set(`${job}/${task}`, tree)
    const isCheckpoint = endsWithCheckpoint(
      read(process, 'homeTasks', taskKey(job, task))?.report?.how,
    )
    if (isCheckpoint) spool.laid.add(tree)
    result(machine, process, { kind: 'resultTaken', ...named, displacedBytes: named.task % 3 })
  })
}
