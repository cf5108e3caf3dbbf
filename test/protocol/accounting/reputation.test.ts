// Tests reputation: which outcomes count for which site, their weights, and that fabricated sites
// have no effect.

import {
  countsAs,
  outcomesOf,
  unpaidOutcomes,
  type HoldOutcome,
  type OutcomeKind,
} from '../../../protocol/accounting/hold-outcomes.ts'
import {
  openScore,
  reputationEntriesMax,
  type Reputation,
} from '../../../protocol/accounting/reputation.ts'
import type { Sid, SiteName } from '../../../protocol/base/ids.ts'
import {
  halfLifeMs,
  holdWeightMax,
  priorMicrocredits,
  scoreOf,
  weighByAge,
} from '../../../protocol/rules/market/reputation.ts'
import { assert, suite } from '../../harness.ts'
import { credits, hashOf, site, start } from '../rules/ledger/sites.ts'
import { walkOf, type Walk } from './walk.ts'

const t = suite('reputation scores of sites')
const [home, host] = [site('home.example'), site('host.example')]
const day = 86_400_000

/** Returns the site, kind and amount of every outcome in the walk. */
function outcomes(walk: Walk): string[] {
  const found = [
    ...walk.events.flatMap((event) => outcomesOf(walk.history.log, event)),
    ...unpaidOutcomes(walk.history),
  ]
  return found.map(({ role, how, value }) => `${role} ${how} ${value}`)
}

function finalUsage(walk: Walk): { hold: Sid; usage: Sid } {
  const hold = walk.hold(home, host, 1_000, { terms: { accept_s: 3_600 } })
  walk.held(hold)
  return { hold, usage: walk.usage(hold, 600, { final: 1 }) }
}

const onTime = start + 3_600_000
const late = onTime + 1

t("accepted work is recorded in the host's favor, and the home's payment as timely or late", () => {
  for (const [at, expected] of [
    [onTime, ['host delivered 600', 'home paid 600']],
    [late, ['host delivered 600', 'home paid_late 600']],
  ] as const) {
    const walk = walkOf(home)
    const { hold, usage } = finalUsage(walk)
    walk.accept(hold, usage, 600, { final: 1, at })
    assert.equal(outcomes(walk), expected)
  }
})

t(
  'a bill is rated as unpaid only once the home has issued a ledger statement after the due date',
  () => {
    const walk = walkOf(host)
    const { hold, usage } = finalUsage(walk)
    walk.say(host, home, { kind: 'credit', limit: credits(1) }, late + day)
    assert.equal(outcomes(walk), [], 'only the host has issued a statement')
    walk.say(home, host, { kind: 'credit', limit: credits(1) }, onTime)
    assert.equal(outcomes(walk), [], "the home's last statement precedes the deadline")
    walk.say(home, host, { kind: 'credit', limit: credits(1) }, late)
    assert.equal(outcomes(walk), ['home unpaid 600'])
    const [unpaid] = unpaidOutcomes(walk.history)
    assert.equal([unpaid?.sid, unpaid?.endedEpochMs, unpaid?.site], [usage, onTime, home])
    walk.accept(hold, usage, 600, { final: 1, at: late })
    assert.equal(outcomes(walk), ['host delivered 600', 'home paid_late 600'], 'made good')
  },
)

t('if the home accepts only part of a bill in time, the rest is rated as unpaid', () => {
  const walk = walkOf(host)
  const { hold, usage } = finalUsage(walk)
  walk.accept(hold, usage, 1, { at: start })
  walk.say(home, host, { kind: 'credit', limit: credits(1) }, late)
  assert.equal(outcomes(walk), ['home unpaid 599'])
})

t(
  'an open billing dispute penalizes neither site, and a ruling penalizes each by the amount it lost',
  () => {
    for (const [ruling, expected] of [
      [undefined, []],
      [400, ['host delivered 400', 'home paid 350', 'host overruled 200', 'home overruled 50']],
      [600, ['host delivered 600', 'home paid 350', 'home overruled 250']],
      [350, ['host delivered 350', 'home paid 350', 'host overruled 250']],
    ] as const) {
      const walk = walkOf(home)
      const { hold, usage } = finalUsage(walk)
      const contested = credits(250)
      walk.say(home, host, { kind: 'dispute', hold, usage, contested, reason: '', doc: '' })
      walk.say(home, host, { kind: 'credit', limit: credits(1) }, late)
      if (ruling !== undefined) {
        walk.say(
          host,
          home,
          {
            kind: 'resolve',
            side: 'ruling',
            hold,
            amount: credits(ruling),
            note: '',
          },
          late,
        )
      }
      assert.equal(outcomes(walk), expected)
    }
  },
)

t(
  'neither a dispute settled by agreement nor a voided credit reservation penalizes either site',
  () => {
    const walk = walkOf(home)
    const { hold, usage } = finalUsage(walk)
    const contested = credits(600)
    walk.say(home, host, { kind: 'dispute', hold, usage, contested, reason: '', doc: '' })
    const offer = { kind: 'resolve', side: 'offer', hold, amount: credits(100) }
    const resolve = walk.say(home, host, offer)
    walk.say(host, home, { kind: 'resolve', side: 'agree', resolve })
    assert.equal(outcomes(walk), ['host delivered 100', 'home paid 100'])
    const other = walkOf(home)
    const given = other.hold(home, host, 1_000)
    other.held(given)
    other.say(host, home, { kind: 'void', hold: given, reason: 'lapsed' })
    assert.equal(outcomes(other), ['host given_up 1000'])
    assert.equal(countsAs('given_up'), 'neither')
  },
)

t("a bill that the host waives before the home responds does not affect the home's score", () => {
  const walk = walkOf(host)
  const { hold } = finalUsage(walk)
  walk.say(host, home, { kind: 'resolve', side: 'forgive', hold, amount: credits(0) }, late)
  assert.equal(outcomes(walk), [])
})

t("a site's work for itself does not affect its score", () => {
  const walk = walkOf(home)
  const hold = walk.hold(home, home, 1_000)
  walk.held(hold)
  walk.accept(hold, walk.usage(hold, 600, { final: 1 }), 600, { final: 1 })
  assert.equal(outcomes(walk), [])
})

t(
  'the weight of a past transaction in the score halves every 90 days, with linear interpolation',
  () => {
    assert.equal(weighByAge(1_000n, 0), 1_000n)
    assert.equal(weighByAge(1_000n, halfLifeMs / 2), 750n)
    assert.equal(weighByAge(1_000n, halfLifeMs), 500n)
    assert.equal(weighByAge(1_000n, halfLifeMs * 1.5), 375n)
    assert.equal(weighByAge(1_000n, 2 * halfLifeMs), 250n)
    assert.equal(weighByAge(1_000n, halfLifeMs - 1), 500n)
    assert.equal(weighByAge((1n << 63n) - 1n, 63 * halfLifeMs), 0n)
    assert.equal(weighByAge((1n << 63n) - 1n, Number.MAX_SAFE_INTEGER), 0n)
    let before = weighByAge(123_456_789n, 0)
    for (let age = 0; age < 400 * day; age += 7 * day + 1_234_567) {
      const now = weighByAge(123_456_789n, age)
      assert.ok(now <= before && now >= 0n, `weight at ${age}`)
      before = now
    }
  },
)

const subject = site('subject.example')
const observer = site('observer.example')

function outcome(
  counterparty: string,
  how: OutcomeKind,
  value: bigint,
  more: Partial<HoldOutcome> = {},
): HoldOutcome {
  const hold = hashOf(`${counterparty} ${how} ${value} ${more.index ?? 0}`)
  return {
    hold,
    index: 1,
    sid: hold,
    log: site(counterparty),
    site: subject,
    role: 'host',
    counterparty: site(counterparty),
    how,
    value: credits(value),
    endedEpochMs: start,
    ...more,
  }
}

function scored(
  found: readonly HoldOutcome[],
  limits: Readonly<Record<string, bigint>> = {},
  options: { challenged?: boolean; accused?: boolean } = {},
): Reputation {
  const score = openScore({
    observer,
    subject,
    asOfEpochMs: start,
    credit: (name: SiteName) => credits(limits[name] ?? 0n),
  })
  for (const one of found) score.add(one)
  if (options.accused) {
    score.accuse({ index: 9, sid: hashOf('evidence'), kind: 'evidence', by: observer, at: start })
  }
  return score.result({ challenged: options.challenged ?? false })
}

t(
  'a site scores 500 without history, 0 if proven to cheat, and half while its ledger is challenged',
  () => {
    assert.equal(scored([]).scorePermille, 500)
    const good = [outcome(observer, 'delivered', 10_000_000n)]
    assert.equal(scored(good).scorePermille, 666)
    assert.equal(scored(good, {}, { challenged: true }).scorePermille, 333)
    assert.equal(scored(good, {}, { accused: true }).scorePermille, 0)
    assert.equal(scored([outcome(observer, 'overruled', 10_000_000n)]).scorePermille, 333)
  },
)

t('the score matches its formula for all small sums', () => {
  const m = priorMicrocredits
  for (let kept = 0n; kept <= 5n * m; kept += m / 2n) {
    for (let failed = 0n; failed <= 5n * m; failed += m / 2n) {
      const score = scoreOf({ kept: credits(kept), failed: credits(failed) })
      assert.equal(score, Number((1_000n * (kept + m)) / (kept + failed + 2n * m)))
      assert.ok(score > 0 && score < 1_000)
    }
  }
})

t('the weight of one credit reservation in the score is capped, regardless of its amount', () => {
  const huge = outcome(observer, 'delivered', 1_000_000_000_000n)
  assert.equal(scored([huge]).total, { kept: credits(holdWeightMax), failed: credits(0) })
  const { hold } = huge
  const parts = [
    huge,
    outcome(observer, 'overruled', 50n, { hold }),
    outcome(observer, 'delivered', 7n, { hold }),
  ]
  assert.equal(scored(parts).total, { kept: credits(holdWeightMax), failed: credits(50) })
})

t(
  "transactions with a third site are weighted only up to the scoring site's credit limit for that site",
  () => {
    const found = [
      outcome('friend.example', 'delivered', 3_000_000n),
      outcome('friend.example', 'unpaid', 5_000_000n),
      outcome('other.example', 'delivered', 4_000_000n),
    ]
    assert.equal(scored(found).total, { kept: credits(0), failed: credits(0) })
    assert.equal(scored(found, { 'friend.example': 4_000_000n }).total, {
      kept: credits(3_000_000),
      failed: credits(4_000_000),
    })
    assert.equal(
      scored(found, { 'friend.example': 4_000_000n, 'other.example': 1n }).counterparties.map(
        ({ site: name, credit, counted }) => [name, credit, counted.kept],
      ),
      [
        ['friend.example', 4_000_000n, 3_000_000n],
        ['other.example', 1n, 1n],
      ],
    )
  },
)

t('a thousand Sybil sites that the scoring site grants no credit do not change a score', () => {
  const honest = [
    outcome(observer, 'delivered', 2_000_000n),
    outcome('friend.example', 'overruled', 900_000n),
  ]
  const limits = { 'friend.example': 10_000_000n }
  const before = scored(honest, limits)
  const sybils = Array.from({ length: 1_000 }, (_, at) =>
    outcome(`sybil-${at}.example`, at % 2 === 0 ? 'delivered' : 'unpaid', 10_000_000n),
  )
  const after = scored([...sybils, ...honest], limits)
  assert.equal([after.scorePermille, after.total], [before.scorePermille, before.total])
})

t(
  'the total weight of transactions with many third sites is capped at the sum of their credit limits',
  () => {
    const sybils = Array.from({ length: 100 }, (_, at) =>
      outcome(`sybil-${at}.example`, 'delivered', 10_000_000n),
    )
    const limits = Object.fromEntries(sybils.map(({ counterparty }) => [counterparty, 1_000n]))
    assert.equal(scored(sybils, limits).total.kept, 100_000n)
  },
)

t("ignores ratings of other sites, and the scored site's transactions with itself", () => {
  const found = [
    outcome(observer, 'delivered', 1n, { site: observer }),
    outcome(subject, 'delivered', 1n),
  ]
  assert.equal([scored(found).entries, scored(found).counterparties], [[], []])
})

t('lists only the newest rated transactions, and reports how many are omitted', () => {
  const many = Array.from({ length: 3 * reputationEntriesMax }, (_, index) =>
    outcome(observer, 'delivered', 1n, { index, endedEpochMs: start - index }),
  )
  const { entries, entriesMore } = scored(many)
  assert.equal([entries.length, entriesMore], [reputationEntriesMax, 2 * reputationEntriesMax])
  assert.equal(
    entries.map(({ index }) => index),
    many.slice(0, reputationEntriesMax).map(({ index }) => index),
  )
})

t("a date in the future does not increase a transaction's weight in the score", () => {
  const later = outcome(observer, 'delivered', 500n, { endedEpochMs: start + 1_000 * day })
  assert.equal(scored([later]).total.kept, 500n)
})
