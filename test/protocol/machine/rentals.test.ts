// Rentals at the home, with real hosts: quotes, booking, confirmation, failures and notifications.

import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import { assignmentsOf } from '../../../protocol/machine/home/rentals/assignments.ts'
import type { ObservedTask } from '../../../protocol/machine/model/events.ts'
import type { Message } from '../../../protocol/machine/model/messages.ts'
import { taskKey, type Self } from '../../../protocol/machine/model/tables.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { JobChange, JobRequest } from '../../../protocol/rules/jobs/request.ts'
import { readVoidReason } from '../../../protocol/rules/market/task-refusal.ts'
import { assert, suite } from '../../harness.ts'
import { assignmentOf } from '../../sim/actors/rentals.ts'
import { jobWith } from '../../sim/actors/users.ts'
import {
  capacity,
  carry,
  federation,
  dispatch,
  homeTranches,
  hostTranches,
  meet,
  pass,
  restart,
  takeAll,
  view,
  type Site,
} from './pair.ts'

const t = suite('machine rentals at the home site')
const rentals = { cores: 4, soonestSeconds: 1, aheadSeconds: 86_400, bookedCoreHoursMax: 0 }
const walltime = 700
/** One core for the walltime, and the fee per task. */
const machineCost = 701_000n
const leadMs = 200_000

function open(ofHome: Partial<Self> = {}) {
  const hosts = { rentals, scheduler: 'embedded' }
  const [world, ...sites] = federation(3, [{ notifiesOwners: true, ...ofHome }, hosts, hosts])
  const [home, b, c] = sites as [Site, Site, Site]
  const start = world.nowMs + leadMs
  let count = 0
  const nonce = (): string => String(count++).padStart(32, '0')
  const at = (...shares: readonly (readonly [Site, number])[]) => ({
    start_ms: start,
    machines: shares.map(([site, machines]) => ({ site: site.name, count: machines })),
  })
  const signed = (machines: number, fields: Partial<JobDocument> = {}) =>
    jobWith({
      nonce: nonce(),
      inputs: '',
      inputs_bytes: 0,
      tasks: machines === 1 ? '0' : `0-${machines - 1}`,
      array: 1,
      walltime_seconds: walltime,
      budget: microcredits(10n * machineCost),
      rerun: 0,
      ...fields,
    })
  function send(event: Parameters<typeof dispatch>[2]) {
    dispatch(world, home, event)
    carry(world)
    return home.effects.flatMap((one) => (one.kind === 'answer' ? [one.answer] : [])).at(-1)!
  }
  const request = (job: JobId, fields: Partial<JobRequest>): JobRequest => {
    const { user, key } = signed(1).document
    const route = { home: home.name, via: home.name, at: 0, nonce: nonce() }
    return { verb: 'alter', job, user, key, ...route, ...fields }
  }
  function rent(rental: ReturnType<typeof at>, change: JobChange = {}, fields = {}) {
    const job = signed(
      rental.machines.reduce((sum, one) => sum + one.count, 0),
      fields,
    )
    const notify = ['start', 'ending', 'end'] as const
    const alter = request(job.id, { change: { rental, notify, ...change } })
    return {
      id: job.id,
      signed: job,
      response: send({ kind: 'jobSubmitted', request: 'r', job, alter }),
    }
  }
  function quote(machines: number, rental = at()) {
    const document = { ...signed(machines).document, rental }
    const response = send({ kind: 'quoteRequested', request: nonce(), document })
    if (response.kind !== 'quoted') throw new Error(JSON.stringify(response))
    return response
  }
  /** The host's scheduler accepts its machines, or refuses them with this message. */
  function schedule(host: Site, refusal?: string): void {
    for (const { id: tranche } of hostTranches(host)) {
      dispatch(world, host, { kind: 'trancheStaged', tranche })
      if (refusal === undefined) {
        dispatch(world, host, { kind: 'trancheSubmitted', tranche, localId: '1' })
      } else
        dispatch(world, host, { kind: 'trancheSubmitRefused', tranche, ...readVoidReason(refusal) })
    }
    carry(world)
  }
  function observe(host: Site, status: ObservedTask['status']): void {
    for (const { id: tranche, tasks } of hostTranches(host)) {
      const task = tasks[0]![0]
      dispatch(world, host, { kind: 'tasksObserved', tasks: [{ tranche, task, status }] })
      if (view(host).get('hostTasks', taskKey(tranche, task))?.state !== 'collecting') continue
      const results = { tree: sha256Hex(tranche), treeBytes: 1, missing: [] }
      dispatch(world, host, { kind: 'taskCollected', tranche, task, ...results })
    }
    carry(world)
    takeAll(world, home)
  }
  const end = (host: Site, how: 'walltime' | 'cancelled' | 'stopped', startedEpochMs = 0): void =>
    observe(host, { kind: 'ended', how, exitCode: -1, startedEpochMs, endedEpochMs: world.nowMs })
  function confirmed(): JobId {
    const { id } = rent(at([c, 1], [b, 2]))
    schedule(b)
    schedule(c)
    return id
  }
  const job = (id: JobId) => view(home).get('jobs', id)!
  const notices = (): string[] =>
    [...view(home).entries('notices')].map(([key]) => key.split('/')[0]!).toSorted()
  const actions = { send, request, rent, quote, schedule, observe, end, confirmed }
  return { world, home, b, c, start, at, job, notices, ...actions }
}

const allowing = (gets: bigint): Partial<Self> => {
  const zero = microcredits(0n)
  const limit = { gets: microcredits(gets), period: 'month', beyond: 'stop', over: zero } as const
  return { people: { everybody: limit, people: new Map(), projects: new Map() } }
}

t('[RENT-5] a quote has only plans in which all machines start at once', () => {
  const { home, b, c, start, at, quote } = open()
  const six = quote(6)
  assert.equal(six.beginsEpochMs, start)
  assert.equal(
    six.plans.map(({ shares, doneSeconds, cost }) => [
      shares.map((s) => s.tasks),
      doneSeconds,
      cost,
    ]),
    [[[4, 2], walltime, 6n * machineCost]],
  )
  assert.equal(six.entries[home.name]?.kind, 'unfit')
  assert.equal(quote(9).plans, [])
  assert.equal(quote(3, at([c, 1], [b, 2])).plans[0]?.shares, [
    { host: c.name, tasks: 1 },
    { host: b.name, tasks: 2 },
  ])
  assert.equal(quote(5, at([b, 5])).plans, [])
})

t(
  '[RENT-6] [RENT-8] [RENT-13] a confirmed rental starts despite lost messages, and ends at its walltime',
  () => {
    const { world, home, b, c, start, at, job, notices, rent, schedule, observe, end } = open()
    const { id } = rent(at([c, 1], [b, 2]))
    const hosts = [0, 1, 2].map((task) => view(home).get('homeTasks', taskKey(id, task))?.host)
    assert.equal(hosts, [c.name, b.name, b.name])
    const holds = homeTranches(home).map(({ hold }) => view(home).get('ledgerHolds', hold)!)
    const validUntil = start + (walltime + 86_400) * 1_000
    assert.equal(
      holds.map((hold) => hold.validUntilEpochMs),
      [validUntil, validUntil, validUntil],
    )
    schedule(b)
    assert.equal(job(id).rental?.confirmed, false)
    schedule(c)
    assert.equal(job(id).rental?.confirmed, true)
    assert.match(job(id).note, /^rented for 2025-06-15 15:10:00Z to 2025-06-15 15:21:40Z$/)
    pass(world, leadMs, () => true)
    for (const host of [b, c]) observe(host, { kind: 'running', startedEpochMs: start })
    pass(world, 99_000)
    assert.equal(notices(), ['start'])
    pass(world, 1_000)
    assert.equal(notices(), ['ending', 'start'])
    world.nowMs = start + walltime * 1_000
    for (const host of [b, c]) end(host, 'walltime', start)
    const { state, done, spent, reserved } = job(id)
    assert.equal([state.kind === 'ended' && state.how, done], ['done', 3])
    assert.equal([spent, reserved], [3n * machineCost, 0n])
    assert.equal(notices(), ['end', 'ending', 'start'])
    const used = [home, b].flatMap((site) => [...view(site).entries('usageMonths')])
    assert.equal(
      new Set(used.map(([, { failed, waited_s = 0 }]) => failed + waited_s)),
      new Set([0]),
    )
  },
)

t(
  '[RENT-6] nothing is booked unless every site offers all of its requested machines within the budget',
  () => {
    const { home, b, c, at, job, rent } = open()
    const cheap = rent(at([b, 2]), { budget: microcredits(machineCost) })
    const large = rent(at([b, 1], [c, 5]))
    for (const { id } of [cheap, large]) {
      const { state, rental } = job(id)
      assert.equal(
        [state.kind === 'ended' && state.how, rental?.failure?.reason],
        ['expired', 'taken'],
      )
    }
    assert.match(job(large.id).note, /4 of 5 machines are free\. Nothing is rented, nothing is/)
    assert.equal([homeTranches(home), [...view(b).entries('openBids')]], [[], []])
    const refused = (response: object): string => JSON.stringify(response)
    assert.match(refused(rent(at([b, 1], [b, 1])).response), /names .* twice/)
    assert.match(refused(rent(at([b, 1]), {}, { rerun: 1 }).response), /must have rerun 0/)
    assert.match(refused(rent(at([b, 1]), {}, { tasks: '0-1' }).response), /has 2 tasks/)
    assert.match(refused(rent({ ...at([b, 1]), start_ms: 1 }).response), /has passed/)
  },
)

t('[RENT-9] if one host cannot reserve its machines, the others are released at no cost', () => {
  const { b, c, at, job, notices, rent, quote, schedule, end } = open()
  const { id } = rent(at([b, 4], [c, 1]))
  schedule(b)
  schedule(c, 'refused: Requested nodes are busy')
  end(b, 'cancelled')
  const { state, note, spent, reserved, round } = job(id)
  assert.equal(
    [state.kind === 'ended' && state.how, spent, reserved, round],
    ['expired', 0n, 0n, 1],
  )
  assert.equal(
    note,
    `${c.name} could not reserve: Requested nodes are busy. Nothing is rented, nothing is charged`,
  )
  assert.equal(notices(), ['end'])
  assert.equal(quote(4, at([b, 4])).plans.length, 1)
})

t(
  '[RENT-9] a rental fails shortly before its start time if a host has not confirmed its reservation',
  () => {
    const { world, b, c, at, job, rent, schedule } = open()
    const { id } = rent(at([b, 1], [c, 1]))
    schedule(b)
    pass(world, leadMs - 11_000)
    assert.equal(job(id).rental?.failure, undefined)
    pass(world, 1_000)
    assert.equal(job(id).rental?.failure?.reason, 'unconfirmed')
    assert.equal(hostTranches(b)[0]?.directive, 'stop')
  },
)

t(
  '[RENT-9] losing a machine before the start fails the rental, even at a host that reconnects later',
  () => {
    const { world, home, b, c, job, notices, confirmed, end } = open()
    const id = confirmed()
    restart(world, b)
    end(c, 'stopped')
    assert.equal([job(id).rental?.failure?.reason, notices()], ['lost', ['fail']])
    assert.match(job(id).note, new RegExp(`^${c.name}: .*stopped.*\\. Nothing is rented`))
    // Longer than TRANCHE-7 allows after a stop.
    world.nowMs += 20 * 60_000
    meet(world, home, b)
    assert.equal(new Set(hostTranches(b).map(({ directive }) => directive)), new Set(['stop']))
  },
)

t(
  '[RENT-11] a machine lost after the start does not stop the others, and the owner is notified',
  () => {
    const { world, home, b, c, start, job, notices, confirmed, observe, end } = open()
    const id = confirmed()
    pass(world, leadMs)
    observe(b, { kind: 'running', startedEpochMs: start })
    end(c, 'stopped')
    const { state, failed, waiting } = job(id)
    assert.equal([state.kind, failed, waiting, notices()], ['open', 1, [], ['fail', 'start']])
    assert.equal(view(home).get('homeTasks', taskKey(id, 0))?.reason, 'machine_lost')
    assert.equal(new Set(hostTranches(b).map(({ directive }) => directive)), new Set(['go']))
  },
)

t('[RENT-11] the owner is notified if a host does not report that its machine started', () => {
  const { world, home, b, c, start, confirmed, observe } = open()
  const id = confirmed()
  const fromC = (_: Message, from: Site): boolean => from === c
  pass(world, leadMs, fromC)
  observe(b, { kind: 'running', startedEpochMs: start })
  pass(world, 150_000, fromC)
  const notice = view(home).get('notices', `fail/${id}`)!
  assert.match('detail' in notice ? notice.detail : '', new RegExp(`^${c.name} did not report`))
})

t('[RENT-14] only the notification settings of a rental can be altered', () => {
  const { send, request, confirmed } = open()
  const job = confirmed()
  const respond = (fields: Partial<JobRequest>): string =>
    JSON.stringify(send({ kind: 'verbRequested', request: 'r', job, asked: request(job, fields) }))
  for (const verb of ['hold', 'suspend', 'requeue', 'move'] as const) {
    assert.match(respond({ verb }), /is a rental and cannot be \w+\. Cancel it and rent again/)
  }
  assert.match(respond({ change: { notify: [], name: 'other' } }), /cannot be altered/)
  assert.match(respond({ change: { notify: ['end'] } }), /altered: notify/)
})

t(
  '[RENT-6] a rental reserves its cost at booking, and fails at once if the allocation is too low',
  () => {
    const { b, c, at, job, rent, quote } = open(allowing(3n * machineCost))
    assert.equal(job(rent(at([b, 2])).id).reserved, 2n * machineCost)
    const left = /costs up to 1\.40\d* cr, but the allocation of \w+ has 0\.70\d* cr left/
    assert.match(quote(2).unaffordable?.detail ?? '', left)
    const { state, rental, note } = job(rent(at([c, 2])).id)
    assert.equal([state.kind, rental?.failure?.reason], ['ended', 'funds'])
    assert.match(note, left)
  },
)

t("[RENT-6] rented machines count toward the task limit of the rental's queue", () => {
  const none = { jobs: 0, jobsPerUser: 0, tasksPerUser: 0, tasksPerJob: 0, coresPerTask: 0 }
  const queue = { ...none, name: 'q', access: ['*'], priority: 0, walltimeSeconds: 0, hours: [] }
  const points = {
    agePoints: 0,
    fairPoints: 0,
    fairHalfLifeSeconds: 1,
    urgent: 0,
    urgentSeconds: 0,
  }
  const rules = { ...points, byDefault: 'q', owners: new Map(), offsetMinutes: 0 }
  const { b, c, at, rent } = open({ queues: { ...rules, queues: [{ ...queue, tasks: 3 }] } })
  assert.equal(rent(at([b, 2])).response.kind, 'submitted')
  assert.match(JSON.stringify(rent(at([c, 2])).response), /queue_full.*allow 1 more/)
})

t('[RENT-10] a site whose clock differs by more than 5 s is not asked to bid', () => {
  const { world, home, b, c, quote } = open()
  // b's clock is ahead. c's is behind, or else its offer was only delayed.
  const present = world.nowMs + 100_000
  for (const [site, aheadMs] of [[b, 6_000] as const, [c, -6_000] as const]) {
    world.nowMs = present + aheadMs
    dispatch(world, site, { kind: 'woken' })
    world.nowMs = present
    const note = view(site).get('offers', site.name)!.note
    site.out.push({ to: home.name, message: { kind: 'offers', notes: [note] } })
  }
  carry(world)
  const reasons = (): unknown[] => {
    const { entries } = quote(1)
    return [b, c].map(({ name }) => entries[name]!).map((e) => (e.kind === 'unfit' ? e.reason : ''))
  }
  assert.equal(reasons(), ['unreachable', ''])
  dispatch(world, home, { kind: 'peerCameUp', site: c.name, clockAheadMs: -6_000 })
  dispatch(world, c, { kind: 'peerCameUp', site: home.name })
  carry(world)
  assert.equal(reasons(), ['unreachable', 'unreachable'])
})

t('[ASSIGN-1] assignments are all or nothing, and end with their user or their rental', () => {
  const { world, home, b, at, job, rent, send, schedule } = open()
  const more = {
    nodesTotal: 1,
    gpusTotal: 0,
    gpusFree: 0,
    licences: [],
    queues: [],
    attributes: [],
  }
  const able = capacity({ more: { ...more, abilities: ['children'] } })
  dispatch(world, b, { kind: 'capacityObserved', capacity: able })
  pass(world, 60_000)
  const { id, signed } = rent(at([b, 2]))
  schedule(b)
  const assign = (of: typeof signed, names: string[], shared = 1, change = {}): string => {
    const asked = { ...assignmentOf(home.name, of, names, shared), ...change }
    return JSON.stringify(
      send({ kind: 'verbRequested', request: 'r', job: asked.job as JobId, asked }),
    )
  }
  const users = (): string[] => assignmentsOf(job(id)).map(({ user }) => user)
  assert.match(assign(signed, ['bob', 'eve']), 'assigned: 2 machines')
  const parent = rent(at([b, 1]), { may_submit: microcredits(1n) }, { sites: [b.name] }).signed
  assert.match(assign(parent, ['zoe']), 'rent without --may-submit')
  assert.match(assign(parent, ['zoe'], 1, { job: id }), 'for another job')
  assert.match(assign(signed, ['zoe'], 0), '--shared-account')
  assert.match(assign(signed, ['zoe', 'zoe', 'zoe']), 'machine 2 does not match')
  assert.match(assign(signed, ['zoe'], 1, { key: 'a'.repeat(64) }), 'machine 0 does not match')
  restart(world, home)
  assert.equal(users(), ['bob', 'eve'])
  send({ kind: 'userErased', request: 'r', user: 'eve', pseudonym: 'erased-1' })
  assert.equal(users(), ['bob'])
  send({ kind: 'cancelRequested', request: 'r', job: id })
  assert.ok(!('assignments' in job(id).state))
})
