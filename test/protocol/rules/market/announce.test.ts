// Tests which sites a home calls: each exclusion reason in order, the order of the shortlist, the
// authentication of calls, and calls by gossip between in-memory sites.

import { seal } from '../../../../protocol/base/envelope.ts'
import { limits } from '../../../../protocol/base/limits.ts'
import { signNote } from '../../../../protocol/base/note.ts'
import { ok, refuse } from '../../../../protocol/base/outcome.ts'
import { applyWrites } from '../../../../protocol/base/tables.ts'
import { microcredits, type Microcredits } from '../../../../protocol/base/units.ts'
import type { Message } from '../../../../protocol/machine/model/messages.ts'
import { coldTables } from '../../../../protocol/machine/model/tables.ts'
import type { JobDocument, SignedJob } from '../../../../protocol/rules/jobs/job.ts'
import {
  compileRequirement,
  type Requirement,
} from '../../../../protocol/rules/jobs/requirements.ts'
import {
  compareCandidates,
  ineligibilityOf,
  readAnnouncement,
  sealAnnouncement,
  type Candidate,
} from '../../../../protocol/rules/market/announce.ts'
import { offerAttributes } from '../../../../protocol/rules/market/offer.ts'
import { protocolNumber } from '../../../../protocol/rules/market/protocol-number.ts'
import { sitesToFill } from '../../../../protocol/rules/market/round-width.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import { seededRandom } from '../../../sim/random.ts'
import { must } from '../../../sim/site/identity.ts'
import {
  capacity,
  carry,
  federation,
  dispatch,
  hostTranches,
  pass,
  selfOf,
  submitJob,
  view,
  type Site,
  type World,
} from '../../machine/pair.ts'
import {
  everySubset,
  fed,
  goodCall,
  goodOffer,
  home,
  host,
  members,
  otherFed,
  shuffled,
  siteNamed,
  stranger,
  verifierFor,
} from './notes.ts'

const t = suite('calls for bids')
const { document: goodJob } = jobWith({})

interface Case {
  job: JobDocument
  requirement: Requirement | undefined
  budgetLeft: Microcredits
  candidate: Candidate
}

function candidate(change: Partial<Candidate> = {}): Candidate {
  const taskCap = microcredits(100n)
  const creditLeft = microcredits(100n)
  const offer = change.offer ?? goodOffer()
  return {
    offer,
    attributes: offerAttributes(offer),
    own: false,
    up: true,
    mayGo: true,
    rank: 0n,
    taskCap,
    creditLeft,
    ...change,
  }
}

function goodCase(change: Partial<Case> = {}): Case {
  return {
    job: goodJob,
    requirement: undefined,
    budgetLeft: microcredits(100n),
    candidate: candidate(),
    ...change,
  }
}

function why(of: Case): string | undefined {
  return ineligibilityOf(of.job, of.requirement, of.budgetLeft, of.candidate)?.reason
}

t('[MISS-6] a host without a recorder gets only the jobs that need no record', () => {
  const reasonAt = (
    records: object,
    value: 'required' | 'waits',
    sites: JobDocument['sites'] = [],
  ) => {
    const data = { from: [], datasets: [], cache_bytes: 0, ...records }
    const job = { ...goodJob, check: ['moved', value] as const, sites }
    return why(goodCase({ job, candidate: candidate({ offer: { ...goodOffer(), data } }) }))
  }
  assert.equal(reasonAt({}, 'required'), 'requirements')
  assert.equal(reasonAt({ full_lookups: 1 }, 'required'), undefined)
  assert.equal(reasonAt({}, 'waits'), undefined)
  assert.equal(reasonAt({}, 'required', [goodOffer().site]), 'requirements')
})

const faults: readonly (readonly [string, (of: Case) => void])[] = [
  [
    'placement',
    (of) => {
      of.job = { ...of.job, place: 'home' }
    },
  ],
  [
    'account',
    (of) => {
      of.candidate = { ...of.candidate, mayGo: false }
    },
  ],
  [
    'unreachable',
    (of) => {
      of.candidate = { ...of.candidate, up: false }
    },
  ],
  [
    'cores',
    (of) => {
      of.job = { ...of.job, cores: 9 }
    },
  ],
  [
    'memory',
    (of) => {
      of.job = { ...of.job, memory_mib: 8_193 }
    },
  ],
  [
    'walltime',
    (of) => {
      of.job = { ...of.job, walltime_seconds: 3_601 }
    },
  ],
  [
    'requirements',
    (of) => {
      of.requirement = () => ok(false)
    },
  ],
  [
    'credit',
    (of) => {
      of.candidate = { ...of.candidate, creditLeft: microcredits(99n) }
    },
  ],
  [
    'budget',
    (of) => {
      of.budgetLeft = microcredits(99n)
    },
  ],
]

t('the first applicable reason for excluding a site is reported, for every combination', () => {
  assert.equal(why(goodCase()), undefined)
  for (const subset of everySubset(faults)) {
    const of = goodCase()
    for (const [, spoil] of subset) spoil(of)
    assert.equal(why(of), subset[0]?.[0], subset.map(([reason]) => reason).join(' and '))
  }
})

t('[ANNOUNCE-1] placement restricts a job to its home, to remote sites or to named sites', () => {
  const allowed: Record<string, boolean> = {
    'anywhere own': true,
    'anywhere other': true,
    'home own': true,
    'home other': false,
    'remote own': false,
    'remote other': true,
  }
  for (const place of ['anywhere', 'home', 'remote'] as const) {
    for (const own of [true, false]) {
      for (const sites of [[], [host.site], [stranger.site, host.site], [stranger.site]]) {
        const of = goodCase({ job: { ...goodJob, place, sites }, candidate: candidate({ own }) })
        const listed = sites.length === 0 || sites.includes(host.site)
        const fits = listed && allowed[`${place} ${own ? 'own' : 'other'}`]
        const named = `${place} ${String(own)} ${sites.join()}`
        assert.equal(why(of), fits ? undefined : 'placement', named)
      }
    }
  }
})

t('[ANNOUNCE-2] a disconnected site is not asked to bid', () => {
  assert.equal(why(goodCase({ candidate: candidate({ up: false }) })), 'unreachable')
})

t('[ANNOUNCE-17] a site that offers zero cores per task is excluded as draining', () => {
  const offer = { ...goodOffer(), cores_per_task_max: 0 }
  const found = ineligibilityOf(goodJob, undefined, microcredits(100n), candidate({ offer }))
  assert.equal(found, { reason: 'draining', detail: 'the site is not accepting new tasks' })
})

t("[ANNOUNCE-6] an unmet requirement is reported with the site's actual values", () => {
  const requirements = 'sandbox == "bubblewrap" && cores_total > 2'
  const attributes = { ...offerAttributes(goodOffer()), sandbox: 'none', cores_total: 8 }
  const compiled = compileRequirement(requirements)
  assert.ok(compiled.ok)
  const found = ineligibilityOf(
    { ...goodJob, requirements },
    compiled.value,
    microcredits(100n),
    candidate({ attributes }),
  )
  assert.equal(found, {
    reason: 'requirements',
    detail: `requirement not met: ${requirements}; sandbox = none, cores_total = 8`,
  })
})

t(
  '[ANNOUNCE-3] [ANNOUNCE-4] [ANNOUNCE-5] a site is excluded if a task exceeds its core, memory or time limit',
  () => {
    const cases = [
      ['cores', { cores: 8 }, { cores: 9 }, /9 cores.*at most 8/],
      ['memory', { memory_mib: 8_192 }, { memory_mib: 12_288 }, /12 GiB.*at most 8 GiB/],
      ['walltime', { walltime_seconds: 3_600 }, { walltime_seconds: 7_200 }, /2h.*at most 1h/],
    ] as const
    for (const [reason, fits, breaks, said] of cases) {
      assert.equal(why(goodCase({ job: { ...goodJob, ...fits } })), undefined)
      const found = ineligibilityOf(
        { ...goodJob, ...breaks },
        undefined,
        microcredits(100n),
        candidate(),
      )
      assert.equal(found?.reason, reason)
      assert.match(found?.detail ?? '', said)
    }
  },
)

t(
  "[ANNOUNCE-6] a site is excluded if the job's requirement is false or unknown for its offer",
  () => {
    const requires = (requirements: string): string | undefined =>
      why(
        goodCase({
          job: { ...goodJob, requirements },
          requirement: must(compileRequirement(requirements)),
        }),
      )
    assert.equal(requires('cores_free >= 4'), undefined)
    assert.equal(requires('cores_free > 4'), 'requirements')
    assert.equal(requires('os == "linux"'), 'requirements')
    const unknown: Requirement = () =>
      refuse({ reason: 'unknown', detail: 'it says no os' } as never)
    const found = ineligibilityOf(goodJob, unknown, microcredits(100n), candidate())
    assert.equal(found, { reason: 'requirements', detail: 'it says no os' })
  },
)

t('[ANNOUNCE-7] [ANNOUNCE-8] credit and budget must cover one task, to the microcredit', () => {
  for (let cap = 0n; cap < 4n; cap++) {
    for (let credit = -1n; credit < 4n; credit++) {
      for (let budget = -1n; budget < 4n; budget++) {
        const taskCap = cap as Microcredits
        const of = (creditLeft: Microcredits | undefined): string | undefined =>
          why(
            goodCase({
              budgetLeft: budget as Microcredits,
              candidate: candidate({ taskCap, creditLeft }),
            }),
          )
        const byBudget = cap > budget ? 'budget' : undefined
        assert.equal(of(credit as Microcredits), credit < cap ? 'credit' : byBudget)
        assert.equal(of(undefined), byBudget, 'the home site needs no credit')
      }
    }
  }
})

t('[ANNOUNCE-11] sites are ordered by whether they have free cores, then price, then name', () => {
  const all = [0, 1, 9].flatMap((free) =>
    [0n, 1n, 2n ** 62n].flatMap((cap) =>
      ['a.example', 'b.example', 'b-2.example'].map((name) =>
        candidate({
          offer: goodOffer({ site: siteNamed(name), cores_free: free }),
          taskCap: microcredits(cap),
        }),
      ),
    ),
  )
  const keyOf = ({ offer, taskCap }: Candidate): string =>
    `${offer.cores_free > 0 ? 0 : 1} ${String(taskCap).padStart(20, '0')} ${offer.site}`
  for (const left of all) {
    for (const right of all) {
      const [mine, theirs] = [keyOf(left), keyOf(right)]
      const expected = mine < theirs ? -1 : mine > theirs ? 1 : 0
      assert.equal(Math.sign(compareCandidates(left, right)), expected, `${mine} and ${theirs}`)
    }
  }
  // One and nine free cores rank equally, so one of them is omitted to avoid ties.
  const offered = all.filter(({ offer }) => offer.cores_free !== 9)
  const sorted = offered.map(keyOf).sort((left, right) => (left < right ? -1 : 1))
  const draw = seededRandom(1, 'candidates')
  for (let round = 0; round < 50; round++) {
    assert.equal(shuffled(offered, draw.int).sort(compareCandidates).map(keyOf), sorted)
  }
})

t(
  '[ANNOUNCE-10] a call for bids is rejected if it is altered or not signed by the member that sent it',
  () => {
    const expected = {
      federation: fed,
      from: home.site,
      verifier: verifierFor(home),
      protocol: protocolNumber,
    }
    const { statement: signer } = home.signer
    const good = sealAnnouncement(goodCall(), signer)
    assert.equal(assert.accepted(readAnnouncement(good, expected)), goodCall())
    const body = members(goodCall())
    const json = good.split('\n')[1] as string
    const lies = [
      '',
      `${good}\n`,
      sealAnnouncement(goodCall({ fed: otherFed }), signer),
      sealAnnouncement(goodCall({ home: host.site }), signer),
      sealAnnouncement(goodCall(), host.signer.statement),
      sealAnnouncement(goodCall(), { name: signer.name, key: host.signer.statement.key }),
      sealAnnouncement(goodCall({ home: host.site }), host.signer.statement),
      good.replace('"tasks":3', '"tasks":4'),
      seal('bid', body, signer).note,
      signNote(`gridnode/v1/announce\n${json.replace(':', ': ')}\n`, signer),
    ]
    for (const note of lies) assert.refused(readAnnouncement(note, expected), 'malformed')
    const later = seal('announce', { ...body, more: 1 }, signer).note
    assert.equal(assert.accepted(readAnnouncement(later, expected)), goodCall())
    for (const name of Object.keys(body).filter((one) => one !== 'protocol')) {
      const { [name]: _, ...rest } = body
      const { note } = seal('announce', rest, signer)
      assert.refused(readAnnouncement(note, expected), 'malformed')
    }
    for (const [name, most] of [
      ['tasks', 100_000],
      ['cores', 65_536],
      ['memory_mib', 2 ** 32],
      ['walltime_seconds', 366 * 86_400],
      ['window_ms', 600_000],
    ] as const) {
      const read = (value: number) =>
        readAnnouncement(sealAnnouncement(goodCall({ [name]: value }), signer), expected)
      for (const value of [1, most]) assert.accepted(read(value))
      for (const value of [0, most + 1]) {
        assert.match(assert.refused(read(value), 'malformed').detail, name)
      }
    }
  },
)

const remote = (change: Partial<JobDocument> = {}): SignedJob =>
  jobWith({ place: 'remote', inputs: '', inputs_bytes: 0, ...change })

function calledBy(site: Site): string[] {
  return site.effects.flatMap((effect) => (effect.kind === 'publishCall' ? [effect.note] : []))
}

function standings(site: Site): Record<string, string> {
  const [, auction] = [...view(site).entries('auctions')][0]!
  return Object.fromEntries(
    Object.entries(auction.entries).map(([name, entry]) => [
      name,
      'reason' in entry ? entry.reason : entry.kind,
    ]),
  )
}

function forget(site: Site, others: readonly Site[]): void {
  const trial = view(site)
  for (const { name } of others) trial.remove('offers', name)
  applyWrites(site.tables, trial.writes(), coldTables)
}

function submitKeeping(
  world: World,
  at: Site,
  job: SignedJob,
  keep: (message: Message, from: Site) => boolean,
): void {
  dispatch(world, at, { kind: 'jobSubmitted', request: 'r', job })
  carry(world, keep)
}

t(
  "a site's offer publishes its sandbox and memory enforcement, unless its config overrides them",
  () => {
    const more = {
      abilities: [],
      nodesTotal: 1,
      gpusTotal: 0,
      gpusFree: 0,
      licences: [],
      queues: [],
      attributes: [
        { name: 'sandbox', value: 'none' },
        { name: 'memory_kept_by', value: 'cgroups' },
      ],
    }
    const attributes = [{ name: 'sandbox', value: 'container' }]
    const [world, first, second, third] = federation(3, [{}, {}, { attributes }])
    for (const site of [second!, third!]) {
      dispatch(world, site, { kind: 'capacityObserved', capacity: capacity({ more }) })
    }
    pass(world, 60_000)
    const requirements = 'memory_kept_by == "cgroups" && sandbox == "container"'
    submitJob(world, first!, remote({ requirements }))
    assert.equal(standings(first!), {
      [first!.name]: 'placement',
      [second!.name]: 'requirements',
      [third!.name]: 'bid',
    })
  },
)

const unheard = (message: Message): boolean => message.kind === 'announce'

t(
  '[ANNOUNCE-9] only shortlisted sites are asked to bid; the others are marked not_shortlisted',
  () => {
    const { market } = selfOf(home, fed)
    const [world, first, ...others] = federation(4, [{ market: { ...market, shortlistSites: 2 } }])
    submitJob(world, first!, remote())
    const found = standings(first!)
    assert.equal(found[first!.name], 'placement')
    // A lot decides between equal sites.
    assert.equal(others.map(({ name }) => found[name]!).sort(), ['bid', 'bid', 'not_shortlisted'])
  },
)

t(
  '[ANNOUNCE-19] an array is announced to enough sites for all its tasks, a single job only to the shortlist',
  () => {
    const market = { ...selfOf(home, fed).market, shortlistSites: 2 }
    const { coresFree } = capacity()
    const calls = (change: Partial<JobDocument>): number => {
      const [world, first] = federation(6, [{ market }])
      let count = 0
      submitKeeping(world, first!, remote(change), ({ kind }) => {
        if (kind === 'announce') count++
        return false
      })
      return count
    }
    const array = (tasks: number): Partial<JobDocument> => ({ tasks: `1-${tasks}`, array: 1 })
    assert.equal(calls({}), 2)
    assert.equal(calls(array(2 * coresFree)), 2)
    assert.equal(calls(array(3 * coresFree + 1)), 4)
    assert.equal(calls({ ...array(3), cores: coresFree }), 3)
    assert.equal(calls(array(100 * coresFree)), 5)
    assert.equal(calls({ ...array(100 * coresFree), tasks_at_once: 3 * coresFree }), 3)
  },
)

t(
  '[ANNOUNCE-19] budget, credit, transfer time and a per-round limit determine how many sites are asked',
  () => {
    const offer = goodOffer({ cores_free: 2 })
    const called = (change: Partial<Candidate>, budget = 1_000_000n): number => {
      const site = candidate({ offer, creditLeft: microcredits(1_000n), ...change })
      const demand = { job: goodJob, tasks: 100, budgetLeft: microcredits(budget) }
      return sitesToFill(Array<Candidate>(200).fill(site), 8, demand).length
    }
    assert.equal(called({}), 50)
    assert.equal(called({}, 2_000n), 10)
    assert.equal(called({ creditLeft: microcredits(100n) }), limits.sitesPerRound)
    assert.equal(called({ offer: goodOffer({ cores_free: 0 }) }), 8)
    assert.equal(called({ transferSeconds: goodJob.walltime_seconds / 3 }), 8 + 3)
  },
)

t(
  '[ANNOUNCE-20] if a site does not respond, a second round finds free slots elsewhere instead of queuing tasks',
  () => {
    const market = { ...selfOf(home, fed).market, shortlistSites: 2 }
    const { coresFree } = capacity()
    const [world, first, ...hosts] = federation(6, [{ market }])
    const job = remote({ tasks: `1-${3 * coresFree}`, array: 1 })
    let silent: Site | undefined
    const isLost = ({ kind }: Message, from: Site): boolean =>
      kind === 'answer' && (silent ??= from) === from
    submitKeeping(world, first!, job, isLost)
    pass(world, market.windowMs + 1, isLost)
    const placed = [...view(first!).entries('homeContracts')].map(([, one]) => one.committed)
    assert.equal(placed, [coresFree, coresFree, coresFree])
    assert.equal(hosts.filter((site) => hostTranches(site).length > 0).length, 3)
    const [, followUp] = [...view(first!).entries('auctions')].at(-1)!
    assert.equal([followUp.round, followUp.entries[silent!.name]?.kind], [2, 'unfit'])
  },
)

t('[ANNOUNCE-12] any site that the job does not exclude may respond to a gossiped call', () => {
  const [world, first, second, third] = federation(3)
  forget(first!, [second!, third!])
  submitKeeping(world, first!, remote({ sites: [third!.name] }), unheard)
  const [note] = calledBy(first!) as [string]
  for (const hearer of [second!, third!]) {
    dispatch(world, hearer, { kind: 'callReceived', from: first!.name, note })
  }
  carry(world)
  assert.equal(standings(first!), { [first!.name]: 'placement', [third!.name]: 'bid' })
  assert.equal(view(first!).get('counters', 'answer_unasked'), 1)
  pass(world, 2_000)
  assert.equal([hostTranches(second!).length, hostTranches(third!).length], [0, 1])
})

t("[ANNOUNCE-12] the job's requirement also excludes sites from a gossiped call", () => {
  const [world, first, second, third] = federation(3)
  const job = remote({ requirements: `site == "${second!.name}"` })
  submitKeeping(world, first!, job, unheard)
  pass(world, 1_000, unheard)
  const [note] = calledBy(first!) as [string]
  dispatch(world, third!, { kind: 'callReceived', from: first!.name, note })
  carry(world, unheard)
  assert.equal(standings(first!)[third!.name], 'requirements')
  assert.equal(view(first!).get('counters', 'answer_unasked'), 1)
})

t('[ANNOUNCE-12] a site that was not shortlisted may bid and win', () => {
  const market = { ...selfOf(home, fed).market, shortlistSites: 1 }
  const [world, first, second, third] = federation(3, [{ market }])
  submitKeeping(world, first!, remote(), unheard)
  const asked = standings(first!)[second!.name] === 'asked' ? second! : third!
  const other = asked === second ? third! : second!
  assert.equal(standings(first!)[other.name], 'not_shortlisted')
  pass(world, 1_000, unheard)
  const [note] = calledBy(first!) as [string]
  dispatch(world, other, { kind: 'callReceived', from: first!.name, note })
  carry(world)
  assert.equal(standings(first!)[other.name], 'bid')
  pass(world, 2_000)
  assert.equal(hostTranches(other).length, 1)
})

t('[ANNOUNCE-13] a call that gets no response is gossiped once, for one more bid window', () => {
  const [world, first, second] = federation(2)
  submitKeeping(world, first!, remote(), unheard)
  assert.equal(calledBy(first!), [])
  pass(world, 1_000, unheard)
  assert.equal(calledBy(first!).length, 1)
  assert.equal(standings(first!)[second!.name], 'asked')
  pass(world, 1_000, unheard)
  assert.equal(calledBy(first!).length, 1)
  assert.equal(standings(first!)[second!.name], 'silent')
})

t("[ANNOUNCE-13] a call is gossiped immediately if no other site's offer is known", () => {
  const [world, first, second] = federation(2)
  forget(first!, [second!])
  submitKeeping(world, first!, remote(), unheard)
  assert.equal(calledBy(first!).length, 1)
})

t('[ANNOUNCE-13] a call is not gossiped if a site responds or the job must run at its home', () => {
  const [world, first, second, third] = federation(3)
  const deaf = (message: Message, from: Site): boolean =>
    message.kind === 'answer' && from === third
  submitKeeping(world, first!, remote(), deaf)
  pass(world, 3_000, deaf)
  assert.equal(calledBy(first!), [])
  assert.equal([hostTranches(second!).length, hostTranches(third!).length], [1, 0])
  const [alone, only] = federation(1)
  submitJob(alone, only!, jobWith({ place: 'home', cores: 99, inputs: '', inputs_bytes: 0 }))
  assert.equal(calledBy(only!), [])
})
