// Tests the site's pricing program: its requests, the handling of its responses and failures, and
// the operator's view of recent calls.

import { bidsResponse } from '../../../../node/views/site/bids-view.ts'
import { pricesResponse } from '../../../../node/views/site/prices-view.ts'
import type { SiteName } from '../../../../protocol/base/ids.ts'
import { microcredits } from '../../../../protocol/base/units.ts'
import { isPriceOver } from '../../../../protocol/machine/host/prices.ts'
import { callsRetained, noteCall } from '../../../../protocol/machine/host/recent-calls.ts'
import type { BidderResponse } from '../../../../protocol/machine/model/events.ts'
import type { AnsweredCall, HostContract } from '../../../../protocol/machine/model/host-records.ts'
import type { Self } from '../../../../protocol/machine/model/tables.ts'
import type { PriceRow } from '../../../../protocol/rules/market/prices.ts'
import { protocolNumber } from '../../../../protocol/rules/market/protocol-number.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import {
  capacity,
  carry,
  federation,
  dispatch,
  pass,
  restart,
  submitJob,
  tell,
  view,
  within,
  type Site,
  type World,
} from '../pair.ts'

const t = suite('external pricing program')

type Fails = Self['market']['bidderFails']

function world(bidderFails: Fails, tasks = 1, change: Partial<Self> = {}): [World, Site, Site] {
  const [made, home, host] = federation(2)
  const tariff = { ...host!.self.tariff, loadFactorMaxPermille: 2_000 }
  host!.self = { ...host!.self, ...change, tariff, market: { ...host!.self.market, bidderFails } }
  dispatch(made, host!, { kind: 'configured' })
  carry(made)
  submitJob(
    made,
    home!,
    jobWith({
      place: 'remote',
      inputs: '',
      inputs_bytes: 0,
      memory_mib: 512,
      walltime_seconds: 3_600,
      ...(tasks > 1 && { tasks: `1-${tasks}`, array: 1 }),
    }),
  )
  return [made, home!, host!]
}

function asked(host: Site) {
  return host.effects.flatMap((one) => (one.kind === 'askBidder' ? [one] : []))
}

/** Returns the requests about calls, without those about the offer. */
function askedOfCalls(host: Site) {
  return asked(host).filter(({ question }) => question !== 'offer')
}

function answer(made: World, host: Site, said: BidderResponse): void {
  const { question } = askedOfCalls(host).at(-1)!
  dispatch(made, host, { kind: 'bidderAnswered', question, answer: said })
  carry(made)
}

function calls(host: Site): AnsweredCall[] {
  return [...view(host).entries('answeredCalls')].map(([, call]) => call)
}

/** Returns the host's response in the home's first round. */
function heard(home: Site, host: Site) {
  const [first] = [...view(home).entries('auctions')].map(([, { entries }]) => entries[host.name])
  return first
}

t("[BIDDER-1] the program's price factor applies to the bid and to the contract", () => {
  const [made, home, host] = world('refuse', 3)
  const [{ about }] = askedOfCalls(host) as [ReturnType<typeof asked>[0]]
  assert.equal(about, {
    home: home.name,
    tasks: 3,
    cores: 1,
    memoryMib: 512,
    gpus: 0,
    walltimeSeconds: 3_600,
    slots: 3,
    row: 'default',
    coreHour: host.self.tariff.coreHour,
    factorPermille: 1_000,
    coresFree: 8,
    coresTotal: 8,
    waiting: 0,
    owes: 0n,
    mayOwe: 100_000_000n,
    reputation: 500,
    answerMs: 500,
  } as never)
  assert.equal(
    [...view(host).entries('openBids')],
    [],
    'cores are reserved only after the program responds',
  )
  answer(made, host, { kind: 'price', factorPermille: 800 })
  const [call] = calls(host)
  const { task, coreHour } = host.self.tariff
  assert.equal([call?.by, call?.asked?.factorPermille], ['program', 800])
  assert.equal(call?.asked?.task, ((task + coreHour) * 8n) / 10n)
  assert.equal(call?.outcome, { kind: 'won', tasks: 3 })
  const contracts = [...view(host).entries('ledgerContracts')].map(([, one]) => one)
  assert.equal(
    contracts.map(({ terms }) => terms.factor_permille),
    [800],
  )
})

t(
  "[BIDDER-1] the program may select any configured price, which is valid only during that price's hours",
  () => {
    const partners: PriceRow = {
      name: 'partners',
      hours: ['mon-sun 00:00-24:00'],
      homes: ['x.example' as SiteName],
      task: microcredits(0n),
      core_hour: microcredits(900_000n),
      gib_hour: microcredits(0n),
      gpu_hour: microcredits(0n),
      factor_permille_max: 1_500,
    }
    const prices = { offset_minutes: 0, rows: [partners] }
    const [made, home, host] = world('refuse', 30, { prices })
    assert.equal(
      askedOfCalls(host).map(({ about }) => about.row),
      ['default'],
    )
    answer(made, host, { kind: 'price', row: 'partners' })
    const [call] = calls(host)
    assert.equal(
      [call?.by, call?.row, call?.asked],
      [
        'program',
        'partners',
        {
          factorPermille: 1_000,
          task: 900_000n,
        },
      ],
    )
    const [[, contract]] = [...view(host).entries('hostContracts')] as [[string, HostContract]]
    made.nowMs += 60_000
    const isOver = (): boolean => within(made, host, (turn) => isPriceOver(turn, contract))
    assert.equal(isOver(), false)
    host.self = { ...host.self, prices: { offset_minutes: 0, rows: [{ ...partners, hours: [] }] } }
    assert.equal(isOver(), true)
    assert.equal(home.name, call?.home)
  },
)

t('[BIDDER-1] the program receives the load of the queue in which the tasks would run', () => {
  const [made, home, host] = federation(2)
  const plain = host!.self.tariff
  const large = {
    name: 'large',
    cores_min: 2,
    queue: 'large',
    task: plain.task,
    core_hour: plain.coreHour,
    gib_hour: plain.gibHour,
    gpu_hour: microcredits(0n),
    factor_permille_max: 2_000,
  }
  host!.self = {
    ...host!.self,
    prices: { offset_minutes: 0, rows: [large] },
    market: { ...host!.self.market, bidderFails: 'refuse' },
  }
  const queue = {
    ...capacity(),
    name: 'large',
    coresTotal: 16,
    coresFree: 4,
    nodesTotal: 2,
    gpusTotal: 0,
    gpusFree: 0,
  }
  dispatch(made, host!, { kind: 'capacityObserved', capacity: { ...capacity(), queues: [queue] } })
  dispatch(made, host!, { kind: 'configured' })
  carry(made)
  submitJob(made, home!, jobWith({ place: 'remote', inputs: '', inputs_bytes: 0, cores: 2 }))
  const [{ about }] = askedOfCalls(host!) as [ReturnType<typeof asked>[0]]
  assert.equal(
    [about.row, about.coresFree, about.coresTotal, about.factorPermille],
    ['large', 4, 16, 1_750],
  )
})

t(
  '[BIDDER-1] a response that names an unknown price list entry is treated as a program failure',
  () => {
    const [made, , host] = world('refuse')
    answer(made, host, { kind: 'price', row: 'friends' })
    assert.equal(
      calls(host).map(({ by, trouble }) => [by, trouble]),
      [['nobody', 'price list row "friends" does not exist']],
    )
  },
)

t("[BIDDER-1] the site's load determines the price factor if the program returns none", () => {
  const [made, , host] = world('refuse')
  answer(made, host, { kind: 'price' })
  assert.equal(
    calls(host).map(({ by, asked }) => [by, asked?.factorPermille]),
    [['load', 1_000]],
  )
})

t(
  "[BIDDER-1] if the program declines to bid, the home receives a busy refusal with the program's message",
  () => {
    const [made, home, host] = world('refuse')
    answer(made, host, { kind: 'refuse', words: 'not this week' })
    const refusal = { kind: 'refused', reason: 'busy', detail: 'not this week' } as const
    assert.equal(heard(home, host), refusal)
    assert.equal(
      calls(host).map(({ by, outcome }) => [by, outcome]),
      [['program', refusal]],
    )
  },
)

for (const fails of ['refuse', 'posted'] as const) {
  t(
    `[BIDDER-2] a timeout, invalid output or an excessive factor triggers the fallback: ${fails}`,
    () => {
      const troubles: readonly [(made: World, host: Site) => void, string][] = [
        [(made) => pass(made, 500), 'no response within 500 ms'],
        [
          (made, host) => answer(made, host, { kind: 'nothing', why: 'it ended with 1' }),
          'it ended with 1',
        ],
        [
          (made, host) => answer(made, host, { kind: 'price', factorPermille: 2_001 }),
          'factor 2.001 exceeds the maximum of 2.00',
        ],
      ]
      for (const [happens, trouble] of troubles) {
        const [made, home, host] = world(fails)
        happens(made, host)
        const [call] = calls(host)
        assert.equal([call?.by, call?.trouble], ['nobody', trouble])
        assert.equal(call?.outcome.kind, fails === 'refuse' ? 'refused' : 'won')
        assert.equal(call?.asked?.factorPermille, fails === 'refuse' ? undefined : 1_000)
        if (fails === 'refuse') {
          const detail = "the site's pricing program did not respond"
          assert.equal(heard(home, host), { kind: 'refused', reason: 'busy', detail })
        }
        assert.equal([...view(host).entries('openQuestions')], [])
      }
    },
  )
}

t('[BIDDER-3] the host checks again that it can bid after the program responds', () => {
  const [made, , host] = world('posted')
  dispatch(made, host, { kind: 'capacityObserved', capacity: capacity({ reachable: false }) })
  answer(made, host, { kind: 'price', factorPermille: 1_500 })
  assert.equal(
    calls(host).map(({ by, outcome }) => [by, outcome.kind]),
    [['rules', 'refused']],
  )
  assert.equal([...view(host).entries('openBids')], [])
})

t(
  "[BIDDER-3] the program is not run for jobs that the host refuses anyway, or for the site's own jobs",
  () => {
    const [made, home, host] = federation(2)
    const market = { ...host!.self.market, bidderFails: 'refuse' } as const
    for (const site of [home!, host!]) site.self = { ...site.self, market }
    const plain = { inputs: '', inputs_bytes: 0 }
    submitJob(made, home!, jobWith({ ...plain, place: 'remote', cores: 64 }))
    submitJob(made, home!, jobWith({ ...plain, place: 'home', cores: 1 }))
    assert.equal([...askedOfCalls(home!), ...askedOfCalls(host!)], [])
  },
)

t('[BIDDER-4] a repeated call for bids causes one request to the program, and one bid', () => {
  const [made, home, host] = federation(2)
  host!.self = { ...host!.self, market: { ...host!.self.market, bidderFails: 'refuse' } }
  const job = jobWith({ place: 'remote', inputs: '', inputs_bytes: 0 })
  dispatch(made, home!, { kind: 'jobSubmitted', request: 'r', job })
  const { message } = home!.out.find(({ message }) => message.kind === 'announce')!
  for (const _ of [1, 2]) tell(made, home!, host!, message)
  assert.equal(askedOfCalls(host!).length, 1)
  answer(made, host!, { kind: 'price', factorPermille: 700 })
  answer(made, host!, { kind: 'price', factorPermille: 900 })
  assert.equal(
    calls(host!).map(({ asked }) => asked?.factorPermille),
    [700],
  )
})

t(
  "[BIDDER-5] the site's offer publishes a price factor from the program, which is queried periodically",
  () => {
    const [made, , host] = federation(2)
    const tariff = { ...host!.self.tariff, loadFactorMaxPermille: 2_000 }
    const market = { ...host!.self.market, bidderFails: 'refuse' } as const
    host!.self = { ...host!.self, tariff, market }
    dispatch(made, host!, { kind: 'configured' })
    const offered = () => view(host!).get('offers', host!.name)?.offer.factor_permille
    const [first] = asked(host!)
    assert.equal([first?.question, first?.about.home, first?.about.slots], ['offer', '', 1])
    const say = (said: BidderResponse): void => {
      dispatch(made, host!, { kind: 'bidderAnswered', question: 'offer', answer: said })
      pass(made, 1_000)
    }
    say({ kind: 'price', factorPermille: 700 })
    assert.equal([offered(), asked(host!).length], [700, 1])
    pass(made, 61_000)
    assert.equal(asked(host!).length, 2)
    say({ kind: 'price', factorPermille: 2_500 })
    assert.equal(offered(), 2_000, "the factor is capped at the tariff's maximum")
    const byProgram = () =>
      pricesResponse(host!.tables, host!.name, host!.name, made.nowMs)?.now.factorByProgram
    assert.equal(byProgram(), true)
    say({ kind: 'nothing', why: 'it ended with 1' })
    assert.equal([offered(), byProgram()], [1_000, undefined], 'the load sets the factor again')
  },
)

t('a response to a request from before a crash is ignored', () => {
  const [made, , host] = world('refuse')
  const { question } = askedOfCalls(host)[0]!
  restart(made, host)
  pass(made, 3_000)
  dispatch(made, host, { kind: 'bidderAnswered', question, answer: { kind: 'price' } })
  assert.equal([...view(host).entries('openBids')], [])
  assert.equal(view(host).get('timers', `bidder/${question}`), undefined)
})

t('the bid history retains the last thousand calls for bids, and evicts the oldest first', () => {
  const [made, home, host] = federation(2)
  const open = { by: 'load', outcome: { kind: 'open' } } as const
  const refused = { by: 'rules', outcome: { kind: 'refused', reason: 'busy', detail: '' } } as const
  const call = {
    fed: host!.self.federation,
    home: home!.name,
    tasks: 1,
    cores: 1,
    memory_mib: 1,
    walltime_seconds: 60,
    inputs_bytes: 0,
    protocol: protocolNumber,
    window_ms: 1_000,
  }
  const note = (from: number, to: number, said: typeof open | typeof refused): void => {
    for (let at = from; at < to; at++) {
      made.nowMs += 1
      within(made, host!, (turn) => noteCall(turn, { ...call, auction: String(at) }, said))
    }
  }
  const all = { limit: callsRetained, home: undefined }
  note(0, 3, refused)
  const [first, ...others] = bidsResponse(host!.tables, all).calls
  assert.equal([first?.times, others], [3, []], 'consecutive identical refusals share one row')
  note(3, callsRetained + 4, open)
  const kept = [...view(host!).entries('answeredCalls')].map(([key]) => key)
  assert.equal([kept.length, kept[0]], [callsRetained, `${home!.name}/4`])
  const { total, calls: shown } = bidsResponse(host!.tables, { limit: 2, home: home!.name })
  assert.equal([total, shown.map(({ epochMs }) => made.nowMs - epochMs)], [callsRetained, [0, 1]])
  assert.equal(bidsResponse(host!.tables, { ...all, home: host!.name }).calls, [])
})
