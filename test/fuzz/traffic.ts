// Simulates all kinds of traffic among three or four sites: jobs and arrays, interim claims,
// allocations, disputes, settlements, heads, receipts, evidence, cancellations and lost links.
// Every message passes through one function, which may record or replace it.

import { parseCheckpoint } from '../../protocol/base/checkpoint.ts'
import type { SiteName, TrancheId } from '../../protocol/base/ids.ts'
import { parseNote } from '../../protocol/base/note.ts'
import { rangesValues } from '../../protocol/base/ranges.ts'
import { microcredits } from '../../protocol/base/units.ts'
import { judgeGossip } from '../../protocol/machine/federation/gossip.ts'
import type { Effect } from '../../protocol/machine/model/effects.ts'
import type { Event, ObservedTask } from '../../protocol/machine/model/events.ts'
import { encodeMessage, type Message } from '../../protocol/machine/model/messages.ts'
import type { OperatorRequest } from '../../protocol/machine/model/operator-requests.ts'
import type { Self } from '../../protocol/machine/model/tables.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import { encodeJoinRequest, secretHashOf } from '../../protocol/rules/ledger/membership.ts'
import {
  capacity,
  federation,
  dispatch,
  selfOf,
  startMs,
  untilHeardMs,
  view,
  type Site,
  type World,
} from '../protocol/machine/pair.ts'
import { alterOf } from '../sim/actors/rentals.ts'
import { jobWith } from '../sim/actors/users.ts'
import type { Random } from '../sim/random.ts'
import { genesisOf, identityOf } from '../sim/site/identity.ts'
import { headShown, proofShown, receiptsShown, replayed } from '../sim/site/show-head.ts'
import { poolOf, termsOf } from '../sim/site/terms.ts'

export type TestEvent = Event extends infer E ? (E extends Event ? Omit<E, 'at'> : never) : never

export interface Hooks {
  /** Sites offer rentals and interruptible capacity, and most jobs use them. */
  readonly hasRentals?: boolean
  /** Sites run jobs under a pool of two accounts. */
  readonly hasPool?: boolean
  /** Returns what `to` receives instead of the message that `from` sent. */
  readonly said?: (from: Site, to: Site, encoded: string, nowMs: number) => readonly string[]
  /** Returns the events that replace a local event at the site. Messages do not pass through it. */
  readonly happens?: (site: Site, testEvent: TestEvent) => readonly TestEvent[]
  /** Called after every action at a site. */
  readonly after?: (site: Site, nowMs: number) => void
}

export interface Traffic {
  readonly world: World
  readonly sites: readonly Site[]
}

interface Running {
  readonly site: Site
  readonly tranche: TrancheId
  readonly task: number
  readonly startedEpochMs: number
  endsEpochMs: number
  how: 'exited' | 'walltime' | 'cancelled' | 'stopped'
}

const secret = '5e'.repeat(16)

/** Runs this many turns, each with a random action. */
export function walk(count: number, turns: number, random: Random, hooks: Hooks = {}): Traffic {
  const market: Partial<Self['market']> = {
    interimSeconds: 6,
    autoPermille: 300,
    arbiter: identityOf(2).site,
    acceptSeconds: 300,
  }
  const base = selfOf(identityOf(0), '' as never)
  const rentals = { cores: 4, soonestSeconds: 1, aheadSeconds: 3_600, bookedCoreHoursMax: 1 }
  const terms = {
    market: { ...base.market, ...market },
    ...(hooks.hasRentals && termsOf({ rentals, sellsSpare: true })),
    ...(hooks.hasPool && poolOf(2)),
  }
  const [world, ...sites] = federation(
    count,
    Array.from({ length: count }, () => terms),
  )
  const running: Running[] = []
  const happens = (site: Site, testEvent: TestEvent): readonly Effect[] => {
    const instead = hooks.happens?.(site, testEvent) ?? [testEvent]
    const effects = instead.flatMap((one) => dispatch(world, site, one))
    hooks.after?.(site, world.nowMs)
    return effects
  }
  const doings: Doings = { world, sites, random, running, happens, hooks }
  time(doings, untilHeardMs)
  begin(doings)
  for (let turn = 0; turn < turns; turn++) {
    act(doings, turn)
    pump(doings)
    time(doings, random.pick([200, 1_000, 3_000, 12_000]))
  }
  for (let left = 0; left < 8; left++) time(doings, 20_000)
  return { world, sites }
}

interface Doings extends Traffic {
  readonly random: Random
  readonly running: Running[]
  readonly happens: (site: Site, testEvent: TestEvent) => readonly Effect[]
  readonly hooks: Hooks
}

const unreturned = {
  kept_until_ms: 1_800_000_000_000,
  count: 2,
  files: [{ path: 'big.dat', reason: 'limit' }],
  overflow: { bytes: 2, bytes_max: 1, files: 2, files_max: 9 },
}

function begin({ sites, happens }: Doings): void {
  const [founder, grantee] = sites as [Site, Site]
  happens(sites.at(-1)!, { kind: 'capacityObserved', capacity: capacity({ testsRequests: true }) })
  happens(founder, {
    kind: 'policyRequested',
    request: 'p',
    policy: {
      witnesses: sites.map(({ name }) => name),
      quorum: 3,
      authorities: [founder.name],
    },
  })
  for (const change of [
    { governors: sites.map(({ name }) => name) },
    { threshold: sites.length },
  ]) {
    const asked = { verb: 'propose', change, recover: false } as const
    happens(founder, { kind: 'operatorRequested', request: 'm', asked })
  }
  happens(founder, {
    kind: 'grantRequested',
    request: 'g',
    grant: {
      grantee: grantee.name,
      name: 'physics',
      amount: microcredits(5_000_000n),
      starts: startMs,
      until: startMs + 86_400_000,
    },
  })
}

function act(doings: Doings, turn: number): void {
  const { sites, random, happens, world } = doings
  const site = random.pick(sites)
  const other = random.pick(sites)
  if (turn < 3) return submit(doings, sites[turn % sites.length]!, turn)
  switch (random.int(11)) {
    case 0:
    case 1:
      return submit(doings, site, turn)
    case 2: {
      const [job] = [...view(site).entries('jobs')].map(([id]) => id)
      if (job) happens(site, { kind: 'cancelRequested', request: 'c', job: job as never })
      return undefined
    }
    case 3:
      if (site === other) return undefined
      happens(site, { kind: 'peerWentDown', site: other.name })
      happens(other, { kind: 'peerWentDown', site: site.name })
      happens(site, { kind: 'peerCameUp', site: other.name })
      return void happens(other, { kind: 'peerCameUp', site: site.name })
    case 4:
      return void happens(site, {
        kind: 'creditRequested',
        request: 'k',
        site: other.name,
        limit: microcredits(BigInt(random.int(1_000_000_000))),
      })
    case 5: {
      happens(site, {
        kind: 'inviteRequested',
        issuer: undefined,
        request: 'i',
        secretHash: secretHashOf(secret),
        expiresEpochMs: world.nowMs + 600_000,
      })
      if (random.int(4) === 0) {
        happens(site, { kind: 'inviteRevoked', request: 'r', secretHash: secretHashOf(secret) })
      }
      const genesis = genesisOf(identityOf(4 + random.int(3)), site.self.federation, startMs)
      const encoded = encodeJoinRequest({ secret, genesis, addresses: [] })
      return void happens(site, { kind: 'joinRequested', request: 'j', encoded })
    }
    case 6:
      return void happens(site, { kind: 'snapshotRequested', request: 's' })
    case 7:
    case 8:
    case 9: {
      const said = word(site, other, random)
      return void happens(site, { kind: 'operatorRequested', request: 'w', asked: said })
    }
    default: {
      for (const { site: at, tranche, task } of doings.running) {
        if (at === site) happens(site, failedWork(tranche, task, random))
      }
      return undefined
    }
  }
}

function failedWork(tranche: TrancheId, task: number, random: Random): TestEvent {
  const detail = 'it did not work'
  switch (random.int(4)) {
    case 0:
      return task % 2 === 1
        ? { kind: 'trancheSourcesFailed', tranche, failures: [{ task, detail }] }
        : { kind: 'trancheStagingFailed', tranche, permanent: random.bernoulli(500), detail }
    case 1:
      return { kind: 'trancheSubmitFailed', tranche, detail }
    case 2:
      return { kind: 'trancheSubmitRefused', tranche, detail }
    default:
      return { kind: 'taskCollectFailed', tranche, task, detail }
  }
}

function submit(doings: Doings, site: Site, turn: number): void {
  const { sites, random, happens, hooks } = doings
  if (hooks.hasRentals && turn % 3 !== 1) return rent(doings, site, turn)
  const many = random.bernoulli(500)
  const change: Partial<JobDocument> = {
    nonce: turn.toString(16).padStart(32, '0'),
    inputs: '',
    inputs_bytes: 0,
    place: random.pick(['remote', 'remote', 'anywhere', 'home']),
    walltime_seconds: random.pick([20, 60, 600]),
    cores: random.pick([1, 1, 2]),
    sites: random.bernoulli(300) ? [random.pick(sites).name] : [],
    requirements: random.bernoulli(300) ? 'cores_total >= 2 && "gcc" in software || true' : '',
    ...(many && { tasks: '1-4,7', array: 1, tasks_at_once: random.pick([0, 2]) }),
    ...(site === sites[1] && random.bernoulli(500) && { allocation: 'physics' }),
  }
  const job = jobWith(change)
  if (many) happens(site, { kind: 'quoteRequested', request: 'q', document: job.document })
  const alter = hooks.hasRentals && { alter: alterOf(site.name, job, { interruptible: 1 }) }
  happens(site, { kind: 'jobSubmitted', request: 'r', job, ...alter })
}

/** Requests a quote for a rental, and reserves one machine at every site. */
function rent({ sites, random, happens, world }: Doings, site: Site, turn: number): void {
  const job = jobWith({
    nonce: turn.toString(16).padStart(32, '0'),
    inputs: '',
    inputs_bytes: 0,
    tasks: `0-${sites.length - 1}`,
    array: 1,
    cores: random.pick([1, 2]),
    rerun: 0,
  })
  const start_ms = world.nowMs + random.pick([8_000, 30_000])
  const document = { ...job.document, rental: { start_ms, machines: [] } }
  happens(site, { kind: 'quoteRequested', request: 'q', document })
  const machines = sites.map(({ name }) => ({ site: name, count: 1 }))
  const alter = alterOf(site.name, job, { rental: { start_ms, machines } })
  happens(site, { kind: 'jobSubmitted', request: 'r', job, alter })
}

function word(site: Site, other: Site, random: Random): OperatorRequest {
  const holds = [...view(site).entries('ledgerHolds')].map(([sid]) => sid)
  const hold = holds.length === 0 ? 'ab'.repeat(32) : random.pick(holds)
  const amount = microcredits(BigInt(random.int(100_000)))
  const settle =
    [...view(site).entries('ledgerProposals')].find(([, { kind }]) => kind === 'settle')?.[0] ??
    hold
  return random.pick<OperatorRequest>([
    { verb: 'accept', hold },
    { verb: 'dispute', hold, contested: microcredits(1n), reason: 'too much', doc: '' },
    { verb: 'offer', hold, amount },
    { verb: 'agree', hold },
    { verb: 'clause', hold },
    { verb: 'forgive_claim', hold, amount },
    { verb: 'rule', hold: hold as never, amount },
    {
      verb: 'settle',
      site: other.name,
      amount,
      payer: random.pick(['us', 'them']),
      reference: 'x',
    },
    { verb: 'settle_agree', settle },
    { verb: 'forgive_balance', site: other.name, amount, reference: 'y' },
    { verb: 'close', site: other.name, forgive: random.bernoulli(500) },
  ])
}

/** Delivers messages and performs the requested effects until none remain. */
function pump(doings: Doings): void {
  const { sites, world, happens, hooks } = doings
  for (let rounds = 0; rounds < 3_000; rounds++) {
    let moved = false
    for (const site of sites) {
      const next = site.out.shift()
      if (next) {
        moved = true
        carry(doings, site, next)
      }
      for (const effect of site.effects.splice(0)) {
        moved = true
        perform(doings, site, effect)
      }
    }
    if (!moved) return
  }
  for (const site of sites) hooks.after?.(site, world.nowMs)
  throw new Error(
    `messages without end at ${world.nowMs}: ${sites
      .map(({ out }) => out[0]?.message.kind)
      .join(' ')}`,
  )

  function carry(
    { sites: all }: Doings,
    from: Site,
    { to, message }: { to: SiteName; message: Message },
  ): void {
    const target = all.find(({ name }) => name === to)
    if (!target) return
    if (target === from) return void happens(from, { kind: 'messageDelivered', message })
    const encoded = encodeMessage(message)
    for (const one of hooks.said?.(from, target, encoded, world.nowMs) ?? [encoded]) {
      dispatch(world, target, { kind: 'messageReceived', from: from.name, encoded: one })
      hooks.after?.(target, world.nowMs)
    }
  }
}

function readerOf(site: Site): (table: string, key: string) => unknown {
  return (table, key) => view(site).get(table as 'jobs', key) ?? site.cold.get(`${table}/${key}`)
}

function perform(doings: Doings, site: Site, effect: Effect): void {
  const { sites, world, running, happens, random } = doings
  const reader = readerOf(site)
  const tell = (to: SiteName, message: Message | undefined): void => {
    if (message) site.out.push({ to, message })
  }
  switch (effect.kind) {
    case 'sendHead':
      return tell(effect.to, headShown(reader, site.identity.log, effect))
    case 'showHeads':
      for (const { site: to, known } of effect.to) {
        const shown = headShown(reader, site.identity.log, { known, also: 0 })
        tell(to, shown)
        const note = shown && parseNote(shown.note, { bytesMax: 16_384 })
        const head = note?.ok ? parseCheckpoint(note.value.text) : undefined
        if (!shown || !head?.ok) continue
        happens(site, { kind: 'headShown', size: head.value.size, note: shown.note })
      }
      return undefined
    case 'proveHold':
      return tell(effect.to, proofShown(reader, effect))
    case 'giveReceipts':
      return tell(effect.to, receiptsShown(reader, site.identity.log, effect))
    case 'replayPayer': {
      const payer = sites.find(({ name }) => name === effect.home)
      if (!payer) return undefined
      // Some replays fail, with a message that exceeds the limit of a statement.
      const failed = {
        holds: false,
        detail: 'é: '.repeat(100),
        isFinal: effect.size % 2 === 0 || undefined,
      }
      const found = effect.size % 5 === 0 ? failed : replayed(readerOf(payer), effect)
      return void happens(site, { kind: 'payerReplayed', hold: effect.hold, ...found })
    }
    case 'publishOffer':
      return publish(doings, site, 'offers', effect.note)
    case 'publishCall':
      return publish(doings, site, 'announcements', effect.note)
    case 'testRequest': {
      const { test, shape } = effect
      // The scheduler rejects the shortest wide tasks, and never responds for the longest.
      if (shape.cores > 1 && shape.walltimeSeconds === 600) return undefined
      const verdict =
        shape.cores > 1 && shape.walltimeSeconds === 20
          ? ({ kind: 'rejected', words: 'too short' } as const)
          : ({ kind: 'accepted', waitSeconds: (shape.cores - 1) * 600 } as const)
      return void happens(site, { kind: 'requestTested', test, verdict, commands: 2 })
    }
    case 'stageTranche':
      for (const [account, one] of Array.from(view(site).entries('poolAccounts'))) {
        const { isClean, assignedEpochMs } = one
        if (!isClean) happens(site, { kind: 'accountCleaned', account, assignedEpochMs })
      }
      return void happens(site, { kind: 'trancheStaged', tranche: effect.tranche })
    case 'submitTranche': {
      const { tranche } = effect
      happens(site, { kind: 'trancheSubmitted', tranche, localId: '7' })
      const record = view(site).get('hostTranches', tranche)
      if (!record || running.some((one) => one.tranche === tranche)) return undefined
      const { startEpochMs = 0, noticeSeconds } = view(site).get('hostContracts', record.contract)!
      const startedEpochMs = Math.max(world.nowMs, startEpochMs)
      for (const task of rangesValues(record.tasks)) {
        running.push({
          site,
          tranche,
          task,
          startedEpochMs,
          how: noticeSeconds !== undefined && random.bernoulli(500) ? 'stopped' : 'exited',
          endsEpochMs: startedEpochMs + random.pick([500, 4_000, 15_000]),
        })
      }
      return observe(doings)
    }
    case 'cancelTranche':
      for (const one of running) {
        if (one.tranche !== effect.tranche) continue
        one.endsEpochMs = world.nowMs
        one.how = 'cancelled'
      }
      return observe(doings)
    case 'collectTask': {
      const { tranche, task } = effect
      return void happens(site, {
        kind: 'taskCollected',
        tranche,
        task,
        tree: 'ab'.repeat(32) as never,
        treeBytes: 9,
        missing: random.bernoulli(100) ? ['out.txt'] : [],
        ...(task % 5 === 4 && { spoiled: { by: 'recorder', isFree: true } }),
        ...(task % 5 === 3 && { spoiled: { by: 'network', isFree: true } }),
        ...((task % 5 === 2 || task % 5 === 3) && { peer: '10.9.0.2:80' }),
        ...(task % 2 === 1 && { unreturned, upload: { files: 0, bytes: 0, error: 'a: 403' } }),
      })
    }
    case 'collectResult': {
      const { job, task, tranche } = effect
      return void happens(
        site,
        random.bernoulli(100)
          ? { kind: 'resultFailed', job, task, tranche, detail: 'not there' }
          : { kind: 'resultTaken', job, task, tranche },
      )
    }
    case 'removeTranche':
      return void happens(site, { kind: 'trancheRemoved', tranche: effect.tranche })
    default:
      return undefined
  }
}

/** Delivers gossip if the topic's validator accepts it. */
function publish(
  { sites, world, happens, hooks }: Doings,
  from: Site,
  topic: 'offers' | 'announcements',
  note: string,
): void {
  for (const site of sites) {
    if (site === from) continue
    for (const one of hooks.said?.(from, site, note, world.nowMs) ?? [note]) {
      const heard = { topic, from: from.name, note: one, nowEpochMs: world.nowMs }
      const judged = judgeGossip(view(site), site.self, heard)
      if (judged.verdict === 'accept') happens(site, judged.event as TestEvent)
    }
  }
}

function time(doings: Doings, milliseconds: number): void {
  const { world, sites, happens } = doings
  const until = world.nowMs + milliseconds
  while (world.nowMs < until) {
    world.nowMs = Math.min(until, world.nowMs + 2_000)
    observe(doings)
    for (const site of sites) happens(site, { kind: 'woken' })
    pump(doings)
  }
}

function observe({ world, running, happens, sites }: Doings): void {
  for (const site of sites) {
    const tasks = running.filter((one) => one.site === site).map(observed)
    if (tasks.length > 0) happens(site, { kind: 'tasksObserved', tasks })
  }
  for (const one of running.splice(0)) if (one.endsEpochMs > world.nowMs) running.push(one)

  function observed({ tranche, task, startedEpochMs, endsEpochMs, how }: Running): ObservedTask {
    if (endsEpochMs > world.nowMs) {
      if (startedEpochMs > world.nowMs) {
        const delay =
          task % 2 === 1 &&
          ({ words: 'cannot pull', isDelayed: true, expectedEpochMs: 2e12 } as const)
        return { tranche, task, status: { kind: 'queued', ...delay } }
      }
      return { tranche, task, status: { kind: 'running', startedEpochMs } }
    }
    const times = {
      startedEpochMs: Math.min(startedEpochMs, world.nowMs),
      endedEpochMs: world.nowMs,
    }
    const exitCode = how === 'exited' ? 0 : 143
    const metrics = { cpuMs: 5, gpuPercent: 40, gpuMemoryBytesPeak: 1, partial: ['gpu'] } as const
    return { tranche, task, status: { kind: 'ended', how, exitCode, ...times, ...metrics } }
  }
}
