// Tests allowances between a home and a host: which tasks are placed with the remaining credit,
// which users wait and the reason that they get, and that the totals always equal the ledger plus
// the open tranches.

import type { SiteName } from '../../../protocol/base/ids.ts'
import { rangesSize } from '../../../protocol/base/ranges.ts'
import { microcredits, type Microcredits } from '../../../protocol/base/units.ts'
import { allowanceFor, isSlow } from '../../../protocol/machine/home/users/allowances.ts'
import { countSpending } from '../../../protocol/machine/ledger/spending.ts'
import { countOwnWork, purgeUsage } from '../../../protocol/machine/ledger/usage-months.ts'
import type { UsageMonth } from '../../../protocol/machine/model/log-records.ts'
import type { Self } from '../../../protocol/machine/model/tables.ts'
import type { CachedProject } from '../../../protocol/machine/model/user-records.ts'
import type { SignedJob } from '../../../protocol/rules/jobs/job.ts'
import {
  allowanceStatusOf,
  monthsOfPeriod,
  nearlySpentOf,
  parseAllowanceAmount,
  type Allowance,
  type OverrunPolicy,
  type UsersRules,
} from '../../../protocol/rules/jobs/users/allowance.ts'
import { nextSlice, type Slice } from '../../../protocol/rules/jobs/users/slices.ts'
import { assert, suite } from '../../harness.ts'
import { jobWith } from '../../sim/actors/users.ts'
import {
  carry,
  federation,
  dispatch,
  homeTranches,
  pass,
  restart,
  runAll,
  startMs,
  submitJob,
  takeAll,
  untilHeardMs,
  view,
  within,
  type Site,
  type World,
} from './pair.ts'

const t = suite('spending allocations of users and projects')

function allowance(gets: bigint, beyond: OverrunPolicy = 'stop', over = 0n): Allowance {
  return { gets: microcredits(gets), period: 'month', beyond, over: microcredits(over) }
}

function withPeople(everybody: Allowance, more: Partial<UsersRules> = {}): Partial<Self>[] {
  return [{ people: { everybody, people: new Map(), projects: new Map(), ...more } }]
}

const away = (change: Parameters<typeof jobWith>[0] = {}): SignedJob =>
  jobWith({ place: 'remote', inputs: '', inputs_bytes: 0, ...change })
const placed = (home: Site, { id }: SignedJob): number =>
  homeTranches(home)
    .filter(({ job }) => job === id)
    .reduce((sum, { tasks }) => sum + rangesSize(tasks), 0)
const noteOf = (home: Site, { id }: SignedJob): string => view(home).get('jobs', id)!.note

/** Returns the maximum cost of one task at the host, from a job without any limit. */
function capOf(): Microcredits {
  const [world, home] = federation(2)
  submitJob(world, home!, away())
  return homeTranches(home!)[0]!.cap
}
const cap = capOf()

/** Returns the stored totals, and the same totals recomputed. */
function spendings(world: Parameters<typeof within>[0], home: Site): readonly unknown[] {
  const now = (): unknown =>
    [...view(home).entries('spending')]
      .filter(([, sum]) => sum !== 0n)
      .toSorted(([a], [b]) => (a < b ? -1 : 1))
  const kept = now()
  within(world, home, countSpending)
  return [kept, now()]
}

t(
  '[ALLOW-2] only as many tasks as the allocation covers are placed, and more once unused credit is released',
  () => {
    const [world, home, host] = federation(2, withPeople(allowance(cap * 2n + 1n)))
    const job = away({ tasks: '1-3', array: 1 })
    submitJob(world, home!, job)
    assert.equal(placed(home!, job), 2)
    const [kept, counted] = spendings(world, home!)
    assert.equal(kept, counted)
    const { user } = job.document
    const left = (): bigint | undefined =>
      within(world, home!, (turn) => allowanceFor(turn, { user })?.standing.left)
    assert.equal(left(), 1n)
    runAll(world, host!)
    takeAll(world, home!)
    pass(world, 120_000)
    assert.equal(placed(home!, job) > 2, true, 'tasks cost less than their cap')
    const [now, anew] = spendings(world, home!)
    assert.equal(now, anew)
    assert.ok(left()! < cap * 2n)
  },
)

t('[ALLOW-5] a job without remaining allocation waits without expiring, and shows why', () => {
  const [world, home] = federation(2, withPeople(allowance(cap)))
  const [first, job] = [away(), away({ start_within_seconds: 60 })]
  submitJob(world, home!, first)
  submitJob(world, home!, job)
  pass(world, 600_000)
  assert.equal([placed(home!, job), view(home!).get('jobs', job.id)!.state.kind], [0, 'open'])
  assert.match(noteOf(home!, job), `${job.document.user} has 0.00 cr left until the end of 2025-06`)
  home!.self = { ...home!.self, ...withPeople(allowance(cap * 2n))[0] }
  pass(world, 120_000)
  assert.equal(placed(home!, job), 1)
})

/** The detail of the machine's response, or its kind. */
function responseTo(world: World, home: Site, event: Parameters<typeof dispatch>[2]): string {
  const [response] = dispatch(world, home, event).flatMap((effect) =>
    effect.kind === 'answer' ? [effect.answer] : [],
  )
  carry(world)
  return response && 'detail' in response ? response.detail : String(response?.kind)
}

t(
  '[ALLOW-10] [ALLOW-9] a job is rejected if one task exceeds the whole allocation, until that is raised',
  () => {
    const [world, home] = federation(2, withPeople(allowance(cap / 2n)))
    const job = away()
    const submit = () => responseTo(world, home!, { kind: 'jobSubmitted', request: 'r', job })
    assert.match(
      submit(),
      'the job needs up to 0.061 cr for one task; ada is allowed 0.0305 cr per month',
    )
    assert.equal(view(home!).get('jobs', job.id), undefined)
    const topup = (payer: 'user' | 'project') =>
      responseTo(world, home!, {
        kind: 'operatorRequested',
        request: 'o',
        asked: { verb: 'topup', payer, name: 'ada', amount: microcredits(cap / 2n) },
      })
    assert.match(topup('project'), 'project ada has no allocation')
    assert.match(topup('user'), 'added 0.0305 cr to the allocation of ada until the end of 2025-06')
    assert.equal([submit(), placed(home!, job)], ['submitted', 1])
    within(world, home!, (turn) => {
      const gets = (now: number) =>
        allowanceFor({ ...turn, now }, job.document)?.payer.allowance.gets
      assert.equal([gets(turn.now), gets(turn.now + 31 * 86_400_000)], [cap, cap / 2n])
    })
  },
)

t('[ALLOW-8] refunds restore the allocation, and never exceed the charge', () => {
  const [world, home] = federation(1, withPeople(allowance(cap * 9n), { ownWorkPermille: 1_000 }))
  const job = jobWith({ inputs: '', inputs_bytes: 0, walltime_seconds: 60 })
  const refund = (amount?: bigint) =>
    responseTo(world, home!, {
      kind: 'operatorRequested',
      request: 'o',
      asked: { verb: 'refund', job: job.id, ...(amount && { amount: microcredits(amount) }) },
    })
  const spent = (): bigint | undefined =>
    allowanceFor({ view: view(home!), self: home!.self, now: world.nowMs }, job.document)?.standing
      .spent
  submitJob(world, home!, job)
  assert.match(refund(), 'has been charged')
  runAll(world, home!, 10_000)
  takeAll(world, home!)
  assert.match(refund(11_001n), 'at most 0.011 cr')
  assert.match(refund(1_000n), 'refunded 0.001 cr')
  restart(world, home!)
  assert.equal(spent(), 10_000n)
  assert.match(refund(), 'refunded 0.01 cr')
  assert.match(refund(), 'no charge left')
  assert.equal([spent(), view(home!).get('jobs', job.id)!.refunded], [0n, 11_000n])
  assert.equal(
    [...view(home!).entries('usageMonths')].map(([, one]) => [one.amount, one.refunded]),
    [[11_000n, 11_000n]],
  )
})

t('a pending job ends if the allocation is lowered below the cost of one task', () => {
  const [world, home] = federation(2, withPeople(allowance(cap)))
  const job = away({ start_within_seconds: 60 })
  dispatch(world, home!, { kind: 'jobSubmitted', request: 'r', job })
  home!.self = { ...home!.self, ...withPeople(allowance(cap / 2n))[0] }
  carry(world)
  pass(world, 10_000)
  const reasons = [...view(home!).entries('auctions')].flatMap(([, { entries }]) =>
    Object.values(entries).map((entry) => (entry.kind === 'unfit' ? entry.detail : '')),
  )
  assert.match(reasons.join(), 'more than the 0.0305 cr remaining in the allocation of ada')
  const { user } = job.document
  assert.equal(
    noteOf(home!, job),
    'no eligible site: the job needs up to 0.061 cr for one task; ' +
      `${user} is allowed 0.0305 cr per month`,
  )
  assert.equal(
    view(home!).get('jobs', job.id)!.wait?.obstacle?.advice,
    'request less walltime or fewer cores, or specify a project',
  )
  pass(world, 600_000)
  assert.equal(view(home!).get('jobs', job.id)!.state.kind, 'ended')
})

t(
  "[ALLOW-1] a job that names a project uses the project's allocation, up to the per-user limit",
  () => {
    const physics = { people: ['ada'], allowance: allowance(cap * 10n), each: cap }
    const rules = withPeople(allowance(0n), { projects: new Map([['physics', physics]]) })
    const [world, home] = federation(2, rules)
    const [own, ofProject] = [away(), away({ project: 'physics', tasks: '1-2', array: 1 })]
    submitJob(world, home!, own)
    submitJob(world, home!, ofProject)
    assert.equal([placed(home!, own), placed(home!, ofProject)], [0, 1])
  },
)

t('[ALLOW-1] jobs that spell a project in different case share one allocation', () => {
  const project = { people: ['ada'], allowance: allowance(cap * 2n) }
  const rules = withPeople(allowance(0n), { projects: new Map([['TG-ABC123', project]]) })
  const [world, home] = federation(2, rules)
  const jobs = ['tg-abc123', 'TG-ABC123', 'Tg-Abc123'].map((name) => away({ project: name }))
  for (const job of jobs) submitJob(world, home!, job)
  assert.equal(
    jobs.map((job) => placed(home!, job)),
    [1, 1, 0],
  )
  const [kept, counted] = spendings(world, home!)
  assert.equal(kept, counted)
})

t(
  '[SLICE-4] a job can spend project credit granted by another site even if the name differs in case',
  () => {
    const own = { people: ['ada@site-b.example'], allowance: allowance(cap * 30n) }
    const sliced = { people: [], of: 'site-a.example' as SiteName }
    const [world, authority, home, host] = federation(3, [
      ...withPeople(allowance(0n), { projects: new Map([['Climate', own]]) }),
      ...withPeople(allowance(0n), { projects: new Map([['CLIMATE', sliced]]) }),
    ])
    makeAuthority(world, authority!, host)
    dispatch(world, authority!, {
      kind: 'sliceRequested',
      request: 's',
      project: 'Climate',
      grantee: home!.name,
      wanted: cap,
    })
    carry(world)
    assert.equal(
      [...view(home!).entries('ledgerGrants')].map(([, { name }]) => name),
      ['climate'],
    )
    const job = away({ project: 'cliMate' })
    submitJob(world, home!, job)
    assert.equal(placed(home!, job), 1)
  },
)

t(
  "[ALLOW-4] a job run at its home is charged to the user's allocation at a configured fraction of the price",
  () => {
    const world = (gets: bigint) =>
      federation(
        1,
        withPeople(allowance(gets), {
          ownWorkPermille: 500,
        }),
      )
    const job = jobWith({
      inputs: '',
      inputs_bytes: 0,
      tasks: '1-2',
      array: 1,
      walltime_seconds: 60,
    })
    const ownCap = (1_000n + 60_000n) / 2n
    const [now, home] = world(ownCap * 2n - 1n)
    submitJob(now, home!, job)
    assert.equal([placed(home!, job), homeTranches(home!)[0]!.cap], [1, ownCap])
    const [held, heldAnew] = spendings(now, home!)
    assert.equal(held, heldAnew)
    runAll(now, home!, 10_000)
    takeAll(now, home!)
    const paid = (1_000n + 10_000n) / 2n
    assert.equal(view(home!).get('jobs', job.id)!.spent, paid)
    const [kept, counted] = spendings(now, home!)
    assert.equal(kept, counted)
    const sums = [...view(home!).entries('usageMonths')].map(([, { user, amount }]) => [
      user,
      amount,
    ])
    assert.equal(sums, [[job.document.user, paid]])
    pass(now, 120_000)
    assert.equal(placed(home!, job), 2, 'the unused credit is available again')

    const [, poor] = world(ownCap - 1n)
    assert.match(
      responseTo(now, poor!, { kind: 'jobSubmitted', request: 'r', job }),
      '0.0305 cr for one task; ada is allowed 0.030499 cr per month',
    )
    const [later, free] = federation(1, [{ people: undefined }])
    submitJob(later, free!, job)
    assert.equal([placed(free!, job), homeTranches(free!)[0]!.cap], [2, 0n])
  },
)

t(
  '[ALLOW-4] a job run at the home is charged to the allocation despite a restart mid-auction',
  () => {
    const ownCap = (1_000n + 60_000n) / 2n
    const rules = withPeople(allowance(ownCap * 3n), { ownWorkPermille: 500 })
    const [world, home, host] = federation(2, rules)
    const common = { inputs: '', inputs_bytes: 0, walltime_seconds: 60 }
    submitJob(world, home!, jobWith({ ...common, place: 'home' }))
    const job = jobWith({ ...common, tasks: '1-3', array: 1 })
    dispatch(world, home!, { kind: 'jobSubmitted', request: 'r', job })
    carry(world, (_, from) => from === host)
    const round = [...view(home!).entries('auctions')].find(([, one]) => one.job === job.id)![1]
    assert.equal([round.closedEpochMs, round.entries[home!.name]?.kind], [0, 'bid'])
    restart(world, home!)
    carry(world)
    pass(world, 30_000)
    assert.equal(placed(home!, job), 2, "the earlier job uses one task's share of the allocation")
    const prices = [...view(home!).entries('homeContracts')].map(
      ([, { ownPrice }]) => ownPrice?.factorPermille,
    )
    assert.equal(prices, [500, 500])
  },
)

t(
  '[ALLOW-3] per-user spending stays correct when the usage table is full, and purging merges old records',
  () => {
    const [world, home] = federation(1, withPeople(allowance(1_000_000n)))
    const record: UsageMonth = {
      month: '2024-01',
      home: home!.name,
      site: home!.name,
      user: 'bob',
      project: '',
      queue: '',
      tasks: 1,
      core_s: 1,
      gib_s: 0,
      failed: 0,
      amount: microcredits(1n),
    }
    home!.tables.set(
      'usageMonths',
      new Map(Array.from({ length: 200_000 }, (_, at) => [`2024-01/${at}`, record])),
    )
    const job = away({ place: 'home' })
    submitJob(world, home!, job)
    within(world, home!, (turn) => countOwnWork(turn, job.id, microcredits(7n)))
    const { user } = job.document
    const spent = (): bigint => {
      within(world, home!, countSpending)
      return within(world, home!, (turn) => allowanceFor(turn, { user })!.standing.spent)
    }
    assert.equal(spent(), 7n)
    const few = home!.tables.get('usageMonths')!
    const many = new Map(few)
    for (let at = 200_000; at < 400_000; at++) many.set(`2024-01/${at}`, record)
    home!.tables.set('usageMonths', many)
    within(world, home!, (turn) => countOwnWork(turn, job.id, microcredits(5n)))
    assert.equal(spent(), 12n, 'a user with an existing record keeps it')
    home!.tables.set('usageMonths', few)
    within(world, home!, purgeUsage)
    const left = [...view(home!).entries('usageMonths')].map(([, one]) => one)
    assert.equal(left.length, 190_002)
    assert.equal(left.find((one) => one.user === '*')?.amount, 10_000n)
  },
)

t(
  '[ALLOW-6] [ALLOW-7] the overrun policy slow permits limited overspending, and warn sets no limit',
  () => {
    const none = { spent: microcredits(0n), held: microcredits(0n) }
    const used = (spent: bigint) => ({ ...none, spent: microcredits(spent) })
    const payer = (beyond: OverrunPolicy) => ({
      name: 'ada',
      isProject: false,
      allowance: allowance(100n, beyond, 10n),
    })
    assert.equal(
      [
        allowanceStatusOf(payer('slow'), used(99n)).isSlow,
        allowanceStatusOf(payer('slow'), used(100n)),
      ],
      [false, { ...used(100n), left: 10n, isSlow: true }],
    )
    assert.equal(allowanceStatusOf(payer('warn'), used(500n)).left, undefined)
    assert.equal(allowanceStatusOf(payer('stop'), used(120n)).left, 0n)
  },
)

t("[ALLOW-7] warns at nine tenths of an allocation, or of one user's share of it", () => {
  const of = (spent: bigint) => ({ spent: microcredits(spent), held: microcredits(50n) })
  const payer = { name: 'physics', isProject: true, allowance: allowance(100n) }
  const withEach = { ...payer, each: microcredits(10n) }
  assert.equal(nearlySpentOf(payer, of(89n)), undefined)
  assert.equal(nearlySpentOf(payer, of(90n)), { spent: 90n, gets: 100n })
  assert.equal(nearlySpentOf(withEach, of(89n), of(8n)), undefined)
  assert.equal(nearlySpentOf(withEach, of(20n), of(9n)), { spent: 9n, gets: 10n })
  assert.equal(nearlySpentOf({ ...payer, allowance: allowance(0n, 'warn') }, of(1n)), undefined)
})

t(
  '[ALLOW-5] [ALLOW-6] jobs of a user over the allocation get lowest priority or wait, blocking no others',
  () => {
    const rules = withPeople(allowance(0n), {
      people: new Map([
        ['bob', allowance(0n, 'slow', cap * 100n)],
        ['cat', allowance(cap * 100n)],
      ]),
    })
    const [world, home] = federation(2, rules)
    const of = (user: string, change = {}): SignedJob =>
      away({ user, nonce: user.padStart(32, '0').replace(/[^0-9a-f]/g, '0'), ...change })
    // The host has twelve slots: eight cores, and half as many queue slots.
    const [stopped, slow] = [of('ada'), of('bob', { tasks: '1-2', array: 1 })]
    const other = of('cat', { tasks: '1-20', array: 1 })
    submitJob(world, home!, stopped)
    submitJob(world, home!, other)
    const before = placed(home!, other)
    assert.ok(before > 0 && before < 20, `${before} placed`)
    submitJob(world, home!, slow)
    assert.equal([placed(home!, stopped), placed(home!, slow)], [0, 0])
    assert.match(noteOf(home!, slow), `job 100000001 has priority: this job's allocation`)
    dispatch(world, home!, { kind: 'cancelRequested', request: 'c', job: other.id })
    carry(world)
    pass(world, 120_000)
    // [QUEUE-11] The host has not freed its cores, and another user has a job.
    assert.equal([placed(home!, stopped), placed(home!, slow)], [0, 1])
  },
)

t('monthly, quarterly and yearly allocation periods align with the calendar', () => {
  assert.equal(monthsOfPeriod('month', startMs), ['2025-06'])
  assert.equal(monthsOfPeriod('quarter', startMs), ['2025-04', '2025-05', '2025-06'])
  assert.equal(
    [monthsOfPeriod('year', startMs).at(0), monthsOfPeriod('year', startMs).at(-1)],
    ['2025-01', '2025-12'],
  )
  assert.equal(parseAllowanceAmount(' 2.5 cr a  Quarter'), { gets: 2_500_000n, period: 'quarter' })
  assert.equal(parseAllowanceAmount('100 cr'), { gets: 100_000_000n, period: 'total' })
  for (const wrong of ['', '100 cr a', 'x a month', '100 cr a day']) {
    assert.equal(parseAllowanceAmount(wrong), undefined)
  }
})

t(
  "[SLICE-2] [SLICE-3] project credit granted to other sites never exceeds the project's allocation",
  () => {
    const people = ['ada@a.example', 'bob@b.example']
    const project = { people, allowance: allowance(900n) }
    const [a, b] = ['a.example', 'b.example'] as SiteName[]
    const slices: Slice[] = []
    let nowMs = startMs
    const ask = (grantee: SiteName, wanted: bigint): bigint => {
      const used = slices.reduce((sum, { amount }) => sum + amount, 0n)
      const next = nextSlice(project, {
        slices,
        used,
        grantee,
        wanted: microcredits(wanted),
        nowMs,
      })
      if (next) slices.push({ grantee, amount: next.amount, startsEpochMs: nowMs })
      return next?.amount ?? 0n
    }
    assert.equal(
      [ask(a!, 10n), ask(b!, 10n), ask(a!, 10n)],
      [300n, 200n, 0n],
      'at most one slice per hour',
    )
    nowMs += 3_600_001
    assert.equal(
      [ask(a!, 350n), ask(b!, 350n)],
      [350n, 0n],
      'a slice covers one task, if enough credit remains',
    )
    nowMs += 3_600_001
    assert.equal([ask(a!, 49n), ask(b!, 1n)], [49n, 1n])
    const first = nextSlice(
      { people, allowance: allowance(1_000_000_000n) },
      {
        slices: [],
        used: 0n,
        grantee: a!,
        wanted: microcredits(1n),
        nowMs,
      },
    )
    assert.equal(first?.amount, 333_330_000n, 'the amount is rounded')
  },
)

function makeAuthority(world: World, site: Site, witness = site): void {
  pass(world, untilHeardMs)
  dispatch(world, site, {
    kind: 'policyRequested',
    request: 'p',
    policy: { witnesses: [witness.name], quorum: 1, authorities: [site.name] },
  })
  carry(world)
}

t(
  '[SLICE-1] a site applies the per-user limit and low priority set by the site that owns the project',
  () => {
    const climate = { people: [], of: 'site-a.example' as SiteName }
    const rules = withPeople(allowance(0n), { projects: new Map([['climate', climate]]) })[0]!
    const [world, authority, home, host] = federation(3, [{}, rules])
    makeAuthority(world, authority!, host)
    dispatch(world, authority!, {
      kind: 'grantRequested',
      request: 'g',
      grant: {
        grantee: home!.name,
        name: 'climate',
        amount: microcredits(cap * 100n),
        starts: world.nowMs,
        until: world.nowMs + 86_400_000,
      },
    })
    carry(world)
    const hear = (heard: Partial<CachedProject>): void => {
      const people = ['ada']
      dispatch(world, home!, {
        kind: 'projectReceived',
        project: 'climate',
        heard: { people, ...heard },
      })
    }
    const work = (change = {}): SignedJob => away({ project: 'climate', ...change })
    const first = work()
    submitJob(world, home!, first)
    assert.equal(placed(home!, first), 1, 'there is no per-user limit yet')
    hear({ each: { amount: microcredits(cap * 2n), period: 'month' } })
    const [own, byAllocation] = [work({ tasks: '1-3', array: 1 }), away({ allocation: 'climate' })]
    submitJob(world, home!, own)
    submitJob(world, home!, byAllocation)
    assert.equal([placed(home!, own), placed(home!, byAllocation)], [1, 0])
    const [kept, counted] = spendings(world, home!)
    assert.equal(kept, counted)

    const goesLast = () =>
      within(world, home!, (turn) => isSlow(turn, turn.view.get('jobs', own.id)!))
    assert.equal(goesLast(), false)
    hear({ isSlow: true })
    assert.equal(goesLast(), true)
  },
)

t(
  '[SLICE-1] a job ends if one task costs more than the allocation of a project owned by another site',
  () => {
    const climate = { people: [], of: 'site-a.example' as SiteName }
    const rules = withPeople(allowance(0n), { projects: new Map([['climate', climate]]) })[0]!
    const endOf = (most: bigint): string => {
      const [world, , home] = federation(2, [{}, rules])
      pass(world, untilHeardMs)
      dispatch(world, home!, {
        kind: 'projectReceived',
        project: 'climate',
        heard: { people: [], most: microcredits(most) },
      })
      const job = away({ project: 'climate', start_within_seconds: 60 })
      submitJob(world, home!, job)
      pass(world, 600_000)
      return view(home!).get('jobs', job.id)!.state.kind
    }
    assert.equal([endOf(cap), endOf(cap - 1n)], ['open', 'ended'])
  },
)

t(
  '[SLICE-3] project credit that local jobs have just reserved is not granted to another site',
  () => {
    const gets = cap * 3n
    const climate = { people: ['ada', 'bob@site-b.example'], allowance: allowance(gets) }
    const [world, authority, grantee] = federation(
      2,
      withPeople(allowance(0n), {
        projects: new Map([['climate', climate]]),
      }),
    )
    makeAuthority(world, authority!)
    const ask = (wanted: bigint): bigint => {
      dispatch(world, authority!, {
        kind: 'sliceRequested',
        request: 's',
        project: 'climate',
        grantee: grantee!.name,
        wanted: microcredits(wanted),
      })
      return [...view(authority!).entries('ledgerGrants')].reduce(
        (sum, [, { amount }]) => sum + amount,
        0n,
      )
    }
    submitJob(world, authority!, away({ project: 'climate', tasks: '1-2', array: 1 }))
    assert.equal([ask(gets), ask(cap)], [0n, cap], 'the first request predates the tasks')
    const late = away({ project: 'climate' })
    submitJob(world, authority!, late)
    assert.equal(placed(authority!, late), 0)
  },
)
