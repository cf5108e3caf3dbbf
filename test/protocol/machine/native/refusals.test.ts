// Tests that hosts which do not start a task cannot end a job that its home can run, whether it waits
// in the home's scheduler, behind a proxy or in the daemon's queue.

import { nativeJobsOf, nativeSummary } from '../../../../node/views/jobs/native/native-view.ts'
import type { JobId } from '../../../../protocol/base/ids.ts'
import { minuteMs } from '../../../../protocol/base/units.ts'
import { whyNoOtherSite } from '../../../../protocol/machine/home/obstacle.ts'
import { documentOf } from '../../../../protocol/machine/home/records.ts'
import type { CapacityRecord } from '../../../../protocol/machine/model/capacity-records.ts'
import type { HostTranche } from '../../../../protocol/machine/model/host-records.ts'
import { taskKey } from '../../../../protocol/machine/model/tables.ts'
import { beginTurn } from '../../../../protocol/machine/model/turn.ts'
import type { JobDocument } from '../../../../protocol/rules/jobs/job.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import * as pair from '../pair.ts'

const t = suite('refusals of jobs that can run at their home')

type Refuse = (tranche: HostTranche) => readonly object[]

const staged = ({ id }: HostTranche) => ({ kind: 'trancheStaged', tranche: id })
const unstaged =
  (detail: string, refusal?: 'full'): Refuse =>
  ({ id }) => [{ kind: 'trancheStagingFailed', tranche: id, permanent: true, detail, refusal }]
const unsubmitted =
  (refusal: string, detail: string): Refuse =>
  (one) => [staged(one), { kind: 'trancheSubmitRefused', tranche: one.id, refusal, detail }]
const queued: Refuse = (one) => [
  staged(one),
  { kind: 'trancheSubmitted', tranche: one.id, localId: '1' },
]
const unlaunched =
  (how: string, more = {}): Refuse =>
  (one) => {
    const status = { kind: 'ended', how, exitCode: -1, startedEpochMs: 0, endedEpochMs: 0, ...more }
    const tasks = [{ tranche: one.id, task: 0, status }]
    return [...queued(one), { kind: 'tasksObserved', tasks }]
  }

const lasting = {
  staging: unstaged('cannot mount the roots'),
  account: unsubmitted('refused', 'no such account'),
  request: unsubmitted('rejected', 'ask for 15 minutes'),
  setup: unlaunched('lost', { isSetupFailure: true }),
}
const temporary = { space: unstaged('no space', 'full'), withdrawal: unlaunched('stopped') }

/** A scheduler that does not respond keeps the home from bidding, however long the job waits. */
const busy = { coresFree: 0, reachable: false }

function scene(hostCount = 1, hostLoad: Partial<CapacityRecord> = {}) {
  const [world, first, ...hosts] = pair.federation(1 + hostCount)
  const home = first!
  let homeLoad: Partial<CapacityRecord> = busy
  let id = '' as JobId
  const send = (site: pair.Site, event: object): void => {
    pair.dispatch(world, site, event as never)
    pair.carry(world)
  }
  const observe = (): void => {
    for (const site of [home, ...hosts]) {
      const load = { ...(site === home ? homeLoad : hostLoad), observedEpochMs: world.nowMs }
      send(site, { kind: 'capacityObserved', capacity: pair.capacity(load) })
      if (site !== home)
        send(home, { kind: 'offerReceived', kept: pair.view(site).get('offers', site.name) })
    }
  }
  const job = () => pair.view(home).get('jobs', id)!
  const sign = (change: Partial<JobDocument>) =>
    jobWith({ start_within_seconds: 86_400, ...change })
  const submit = (change: Partial<JobDocument> = {}, more = {}): void => {
    const signed = sign(change)
    id = signed.id
    send(home, { kind: 'jobSubmitted', request: 'r', job: signed, number: 7, ...more })
  }
  const update = (report: object, more = {}) =>
    send(home, { kind: 'nativeUpdated', request: 'r', job: id, update: report, ...more })
  const markReady = () => {
    const rows = [{ tasks: '', state: 'ready' }]
    send(home, { kind: 'nativeObserved', job: id, rows, isIncomplete: false })
  }
  pair.pass(world, pair.untilHeardMs)
  send(home, { kind: 'capacityObserved', capacity: pair.capacity() })
  observe()
  pair.pass(world, 15_000)
  observe()
  return {
    home,
    hosts,
    job,
    submit,
    update,
    markReady,
    task: () => pair.view(home).get('homeTasks', taskKey(id, 0))!,
    contracts: () => hosts.map((host) => pair.hostTranches(host).length),
    work: () =>
      nativeJobsOf(beginTurn(home.self, pair.view(home), world.nowMs), job().user, () => true)
        .work[0]!,
    submitNative(report: object = { copy: {} }): void {
      const native = { id: 7, scheduler: 'slurm' }
      submit({ place: 'home', inputs: '', inputs_bytes: 0 }, { native })
      markReady()
      update(report, { signed: sign({ place: 'remote', policy: 'soonest' }) })
    },
    submitForwarded(hasHome = false): void {
      const proxy = { id: 7, partition: 'grid', hasHome }
      const sites = hasHome ? hosts.map(({ name }) => name) : []
      const native = { id: 7, scheduler: 'slurm' }
      submit({ place: 'remote', sites, inputs: '', inputs_bytes: 0 }, { native, proxy })
      update({ copy: {} }, { signed: sign({ place: 'remote', sites, policy: 'soonest' }) })
      update({ leave: { tasks: '0', fence: job().native!.fence } })
    },
    setHome(load: Partial<CapacityRecord>): void {
      homeLoad = load
    },
    /** A site runs its tasks if `refuserAt` returns nothing for it. */
    pass(ms: number, refuserAt: (site: pair.Site) => Refuse | undefined): void {
      for (let left = ms; left > 0; left -= 5_000) {
        for (const site of [home, ...hosts]) {
          for (const one of pair.hostTranches(site).filter(({ phase }) => phase === 'staging')) {
            const refuse = refuserAt(site)
            if (!refuse) pair.runAll(world, site, 1_000, undefined, one)
            for (const event of refuse?.(one) ?? []) send(site, event)
          }
        }
        pair.takeAll(world, home)
        observe()
        pair.pass(world, 5_000)
      }
    },
    atHosts: (refuse: Refuse) => (site: pair.Site) => (site === home ? undefined : refuse),
  }
}

for (const [name, refuse] of Object.entries({ ...lasting, ...temporary })) {
  const isLasting = name in lasting

  t(`[TRANCHE-10] a native task keeps its place in its scheduler: ${name}`, () => {
    const s = scene(2, { gates: 'all' })
    s.submitNative()
    s.pass(15_000, s.atHosts(refuse))
    const { isNative, attempts } = s.task()
    assert.equal([isNative, attempts, s.job().native!.away, s.contracts()], [true, 0, [], [1, 1]])
    assert.equal([s.job().races, s.job().reserved], [undefined, 0n])
    s.pass(11 * minuteMs, s.atHosts(refuse))
    if (!isLasting) assert.ok(s.work().copies.isDue)
  })

  t(`[TRANCHE-10] a forwarded job does not fail: ${name}`, () => {
    const s = scene(2)
    s.submitForwarded()
    s.pass(45_000, s.atHosts(refuse))
    assert.equal([s.job().failed, s.task().attempts, s.contracts()], [0, 0, [1, 1]])
    assert.match(s.job().proxy!.returnedBecause!, 'did not start the task')
    assert.equal(s.job().proxy!.isTemporary === true, name === 'space')
  })

  t(`[TRANCHE-10] a job in the daemon's queue waits for its home: ${name}`, () => {
    const s = scene()
    s.submit()
    s.pass(20 * minuteMs, s.atHosts(refuse))
    assert.equal([s.job().state.kind, s.task().attempts], ['open', 0])
    assert.equal(s.contracts(), [isLasting ? 1 : 5])
    s.setHome({})
    s.pass(2 * minuteMs, s.atHosts(refuse))
    assert.equal([s.job().done, s.task().host, s.task().attempts], [1, s.home.name, 1])
  })

  if (!isLasting) continue
  t(`[RUN-9] a job that is too large for its home fails with the reason: ${name}`, () => {
    const s = scene()
    s.setHome({ memoryMibPerTaskMax: 512 })
    s.pass(minuteMs, () => undefined)
    s.submit({ memory_mib: 1_024 })
    s.pass(3 * minuteMs, s.atHosts(refuse))
    assert.equal(
      [s.task().reason, s.contracts()],
      ['attempts_exhausted', [name === 'request' ? 1 : 5]],
    )
  })
}

t('[TRANCHE-10] a task that one host refuses runs at another that has bid', () => {
  for (const begin of ['submitForwarded', 'submit'] as const) {
    const s = scene(2)
    s[begin]()
    const first = s.task().host
    s.pass(15_000, ({ name }) => (name === first ? lasting.staging : undefined))
    assert.equal([s.job().done, s.task().attempts, s.contracts()], [1, 1, [1, 1]], begin)
  }
})

t('[TRANCHE-10] a host gets the job again after a temporary refusal', () => {
  const s = scene()
  s.submit()
  s.pass(30_000, s.atHosts(temporary.space))
  s.pass(2 * minuteMs, () => undefined)
  assert.equal([s.job().done, s.task().host], [1, s.hosts[0]!.name])
})

t('[TRANCHE-10] a host that loses a task before its start gets it three more times', () => {
  const s = scene()
  s.submit()
  s.pass(40 * minuteMs, s.atHosts(unlaunched('lost')))
  assert.equal([s.job().state.kind, s.task().attempts, s.contracts()], ['open', 0, [4]])
})

t('[TRANCHE-10] a forwarded job with a home may be forwarded again after one mishap', () => {
  for (const how of ['lost', 'stopped']) {
    const s = scene()
    s.submitForwarded(true)
    s.pass(30_000, s.atHosts(unlaunched(how)))
    assert.equal([s.job().proxy!.isTemporary, s.job().failed], [true, 0], how)
  }
})

t('[ANNOUNCE-21] a forwarded job that needs a record names the site that cannot write one', () => {
  const s = scene(1, { gates: 'all' })
  const proxy = { id: 7, partition: 'grid', hasHome: true }
  s.submit(
    { place: 'remote', inputs: '', inputs_bytes: 0, check: ['moved', 'required'] },
    { native: { id: 7, scheduler: 'slurm' }, proxy },
  )
  const { waitsBecause } = nativeSummary(pair.view(s.home), s.job()).proxy!
  assert.match(waitsBecause!, `${s.hosts[0]!.name} cannot record`)
  const turn = beginTurn(s.home.self, pair.view(s.home), pair.startMs)
  assert.equal(whyNoOtherSite(turn, documentOf(turn, s.job().id)), {
    code: 'host_ability',
    subject: 'recorder',
  })
})

t('[TRANCHE-10] a host gets the job again if the home can no longer run it', () => {
  for (const cause of ['size', 'refusal']) {
    const s = scene()
    s.submit({ memory_mib: 1_024 })
    s.pass(30_000, s.atHosts(cause === 'size' ? lasting.account : temporary.space))
    s.setHome(cause === 'size' ? { memoryMibPerTaskMax: 512 } : {})
    s.pass(5 * minuteMs, (site) => (site === s.home ? lasting.account : undefined))
    assert.equal([s.job().done, s.task().host], [1, s.hosts[0]!.name], cause)
  }
})

t('[TRANCHE-10] a host that has refused a copy gets no other, and the owner learns why', () => {
  const s = scene(1, { coresFree: 0, gates: 'all' })
  s.submitNative({ copy: {} })
  s.pass(15 * minuteMs, s.atHosts(lasting.staging))
  assert.equal([s.contracts(), s.work().copies.isDue], [[1], false])
  const { staysBecause } = nativeSummary(pair.view(s.home), s.job()).native!
  assert.match(staysBecause!, /could not run it: .*cannot mount the roots/)
})

t('[TRANCHE-10] a task that stays in the queue of a host until it stalls uses no attempt', () => {
  const s = scene()
  s.submit({ start_within_seconds: 900 })
  while (s.task().state === 'queued') s.pass(minuteMs, s.atHosts(queued))
  s.pass(5 * minuteMs, s.atHosts(queued))
  assert.equal([s.task().state, s.task().attempts, s.contracts()], ['waiting', 0, [1]])
})
