// Tests dated allocations between a home and a host: their dates, spending, renewal and removal,
// the jobs outside their term, and their form in the configuration.

import { localMachine, parseConfig } from '../../../node/config/config.ts'
import { zoneNamed } from '../../../node/config/time-zone.ts'
import {
  allocationConflict,
  allocationOf,
  listAllocations,
} from '../../../node/users/dated-allocations.ts'
import { isoTime, monthOf } from '../../../protocol/base/months.ts'
import { dayMs, microcredits } from '../../../protocol/base/units.ts'
import type { PayerName } from '../../../protocol/machine/model/user-records.ts'
import type { SignedJob } from '../../../protocol/rules/jobs/job.ts'
import { limitsOf, type DatedAllowance } from '../../../protocol/rules/jobs/users/allowance.ts'
import { nextSlice } from '../../../protocol/rules/jobs/users/slices.ts'
import { termOf } from '../../../protocol/rules/jobs/users/term.ts'
import { assert, suite } from '../../harness.ts'
import {
  carry,
  dispatch,
  federation,
  homeTranches,
  pass,
  restart,
  runOpen,
  startMs,
  takeAll,
  view,
} from '../../protocol/machine/pair.ts'
import { jobWith } from '../../sim/actors/users.ts'

const t = suite('dated allocations')
const physics: PayerName = { payer: 'project', name: 'physics' }
const total = 10_000_000n

/** The term is in seconds from the start of the test, so that no test has to simulate days. */
function dated(from: number, until: number, gets = total): DatedAllowance {
  const [fromEpochMs, untilEpochMs] = [startMs + from * 1_000, startMs + until * 1_000]
  const term = {
    start: isoTime(fromEpochMs),
    end: isoTime(untilEpochMs - 1),
    fromEpochMs,
    untilEpochMs,
  }
  return { ...limitsOf(microcredits(gets), 'stop', undefined), period: 'total', term }
}

const rulesOf = (text: string) =>
  parseConfig(
    `[site]\nname = "a.example"\ntime_zone = "Europe/Berlin"\n[network]\nlisten = ["/ip4/127.0.0.1/tcp/7700"]\n${text}`,
    'gridnode.toml',
    localMachine(),
  ).people

let jobs = 0
const away = (change: Parameters<typeof jobWith>[0] = { project: 'Physics' }): SignedJob =>
  jobWith({ name: `job-${jobs++}`, place: 'remote', inputs: '', inputs_bytes: 0, ...change })

function open(config = '') {
  const [world, first, host] = federation(2, [{ people: rulesOf(config) }])
  const home = first!
  const request = 'r'
  const send = (event: Parameters<typeof dispatch>[2]): string => {
    const response = dispatch(world, home, event).find((one) => one.kind === 'answer')?.answer
    carry(world)
    return response && 'detail' in response ? response.detail : String(response?.kind)
  }
  const context = () => ({ self: home.self, view: view(home), now: world.nowMs })
  return {
    world,
    home,
    send,
    context,
    set: (allowance: DatedAllowance, who = physics) =>
      send({ kind: 'allowanceSet', request, wanted: { ...who, allowance, members: [] } }),
    remove: (who = physics) => send({ kind: 'allowanceRemoved', request, ...who }),
    topUp: () =>
      send({
        kind: 'operatorRequested',
        request,
        asked: { verb: 'topup', ...physics, amount: microcredits(5n) },
      }),
    submit: (job = away()) => send({ kind: 'jobSubmitted', request, job }),
    row: () => allocationOf(context(), physics)!,
    job: ({ id }: SignedJob) => view(home).get('jobs', id)!,
    isPlaced: ({ id }: SignedJob) => homeTranches(home).some(({ job }) => job === id),
    until: (seconds: number) => pass(world, startMs + seconds * 1_000 - world.nowMs),
    finish() {
      runOpen(world, host!)
      takeAll(world, home)
      pass(world, 5_000)
    },
  }
}

t(
  '[ALLOW-11] a term lasts from local midnight through its last day, also if the offset changes',
  () => {
    for (const [zone, day, from, until] of [
      ['Europe/Berlin', '2025-03-30', '2025-03-29T23', '2025-03-30T22'],
      ['America/Santiago', '2025-09-07', '2025-09-07T04', '2025-09-08T03'],
      ['America/Santiago', '2025-04-05', '2025-04-05T03', '2025-04-06T04'],
      ['Pacific/Kiritimati', '2028-02-29', '2028-02-28T10', '2028-02-29T10'],
    ] as const) {
      const term = termOf({ start: day, end: day }, zoneNamed(zone)!)
      assert.ok(term.ok)
      assert.equal(
        [term.value.fromEpochMs, term.value.untilEpochMs].map((ms) => isoTime(ms).slice(0, 13)),
        [from, until],
      )
    }
  },
)

t('[ALLOW-12] each grant of a project is available during its own term', () => {
  const site = open()
  const add = (allowance: DatedAllowance) =>
    site.send({
      kind: 'allowanceSet',
      request: 'r',
      isAdded: true,
      wanted: { ...physics, allowance, members: [] },
    })
  const [brief, late] = [dated(50, 100, 100_000n), dated(150, 400, 70_000n)]
  assert.match(add(brief), 'no active allocation')
  site.set(dated(-9, 200))
  site.set(brief)
  assert.equal([add(brief), add(brief), site.row().renewal], ['project/physics', '', undefined])
  add(late)
  assert.equal(site.set(dated(-9, 400, total + 170_000n)), '')
  const leftAt = (seconds: number): bigint => {
    site.until(seconds)
    return BigInt(site.row().left!)
  }
  site.submit()
  site.finish()
  assert.equal([leftAt(49), leftAt(50)], [total - 2_000n, total + 98_000n])
  site.submit()
  site.finish()
  assert.equal([99, 100, 150, 200, 400].map(leftAt), [
    total + 96_000n,
    total - 2_000n,
    total + 68_000n,
    70_000n,
    0n,
  ])
})

t('[ALLOW-12] a job waits for a grant that has not started', () => {
  const [site, job] = [open(), away()]
  site.set(dated(-9, 900, 62_000n))
  site.submit()
  site.finish()
  const wanted = { ...physics, allowance: dated(100, 900), members: [] }
  site.send({ kind: 'allowanceSet', request: 'r', isAdded: true, wanted })
  site.submit(job)
  site.until(99)
  assert.equal([site.isPlaced(job), site.job(job).state.kind], [false, 'open'])
  site.until(200)
  assert.ok(site.isPlaced(job))
})

t('[ALLOW-12] spending survives a restart, an extension, a supplement and a removal', () => {
  const site = open()
  const job = away()
  site.submit(job)
  assert.equal([site.set(dated(-9, 900)), site.set(dated(-9, 900))], ['project/physics', ''])
  assert.equal(
    site.row().held,
    String(site.job(job).reserved),
    'a job that used the name as a label',
  )
  site.finish()
  const { spent } = site.job(job)
  assert.ok(spent > 0n)
  site.topUp()
  restart(site.world, site.home)
  assert.equal([site.remove(), site.remove(), site.row().left], ['project/physics', '', '0'])
  site.set(dated(-9, 9_000, total * 2n))
  assert.equal([site.row().spent, site.row().left], [spent, total * 2n + 5n - spent].map(String))
  assert.match(
    site.send({ kind: 'operatorRequested', request: 'r', asked: { verb: 'refund', job: job.id } }),
    'physics can spend it again',
  )
  assert.equal(site.row().spent, '0')
})

t(
  '[ALLOW-12] a renewal leaves the active term alone and starts at zero, in either order of requests',
  () => {
    const terms = [dated(-9, 300), dated(300, 900, 7n)]
    for (const order of [terms, terms.toReversed()]) {
      const site = open()
      assert.equal(
        [...order, ...order].map((one) => site.set(one) !== ''),
        [true, true, false, false],
      )
      site.submit()
      site.finish()
      site.topUp()
      assert.equal(
        [site.row().amount, site.row().spent !== '0', site.row().renewal?.amount],
        [String(total), true, '7'],
      )
      site.until(300)
      assert.equal([site.row().left, site.row().renewal, site.set(terms[1]!)], ['7', undefined, ''])
      assert.match(site.set(terms[0]!), 'has been replaced')
    }
  },
)

t('[ALLOW-13] a job waits for the start with its reason, even if it is free', () => {
  const site = open()
  site.set(dated(300, 900))
  const job = away({ project: 'physics', place: 'home', start_within_seconds: 60 })
  site.submit(job)
  assert.match(site.job(job).note, 'the allocation of physics starts on')
  assert.match(
    site.submit(away({ project: 'physics', begin_ms: startMs + 900_000 })),
    'would start after its allocation ends',
  )
  site.until(299)
  assert.equal(site.isPlaced(job), false)
  site.until(301)
  assert.equal(site.isPlaced(job), true)
})

t(
  '[ALLOW-13] at the end, placed tasks finish, new jobs are rejected, and pending ones await an extension',
  () => {
    for (const isExtended of [true, false]) {
      const site = open()
      const [running, pending] = [away(), away()]
      site.submit(running)
      site.set(dated(-9, 200, site.job(running).reserved))
      site.submit(pending)
      site.until(200)
      assert.match(site.job(pending).note, /physics ended on .* the job expires at/)
      assert.match(site.submit(), 'the allocation of physics ended on')
      assert.match(site.topUp(), 'extend or renew it first')
      site.finish()
      assert.equal([site.job(running).done, site.row().spent], [1, String(site.job(running).spent)])
      if (isExtended) site.set(dated(-9, 900))
      else site.world.nowMs += 7 * dayMs
      pass(site.world, 2_000)
      assert.equal(
        [site.isPlaced(pending), site.job(pending).state.kind],
        isExtended ? [true, 'open'] : [false, 'ended'],
      )
    }
  },
)

t('[ALLOW-14] a user whose allocation is removed gets the default, and is never unlimited', () => {
  const ada: PayerName = { payer: 'user', name: 'ada' }
  for (const [config, response] of [
    ['', 'the allocation of ada was removed'],
    ['[users]\nallocation = "0.01 cr a month"', 'is allowed 0.01 cr per month'],
  ] as const) {
    const site = open(config)
    site.set(dated(-9, 900), ada)
    assert.equal(site.submit(away({})), 'submitted')
    site.remove(ada)
    assert.match(site.submit(away({})), response)
  }
})

t('[ALLOW-13] the term limits the slices and the jobs of other homes', () => {
  const site = open('[project.physics]\nauthority = "b.example"')
  const allowance = dated(-90, -10)
  const sliceAt = (seconds: number) =>
    nextSlice(
      { people: ['ada@a.example'], allowance },
      {
        slices: [],
        used: 0n,
        grantee: site.home.name,
        wanted: microcredits(1n),
        nowMs: startMs + seconds * 1_000,
      },
    )?.untilEpochMs
  assert.equal([-91, -90, -10].map(sliceAt), [undefined, allowance.term.untilEpochMs, undefined])
  site.send({
    kind: 'projectReceived',
    project: 'physics',
    heard: { people: ['ada'], term: allowance.term },
  })
  assert.match(site.submit(), 'the allocation of physics ended on')
})

const section =
  '[project.PHYSICS]\nallocation = "5000 cr"\nstart = "2025-01-01"\nend = "2025-12-31"\n'

t('[ALLOW-12] a name belongs either to the configuration or to the API', () => {
  const [configured, stored] = [open(section), open()]
  assert.equal([configured.row().source, configured.row().left], ['config', '5000000000'])
  for (const response of [configured.set(dated(0, 9)), configured.remove()])
    assert.match(response, "is defined in the site's configuration")
  stored.set(dated(0, 9))
  assert.match(
    allocationConflict(stored.home.tables, rulesOf(section))!,
    '[project.physics] conflicts',
  )
  stored.remove()
  assert.equal(allocationConflict(stored.home.tables, rulesOf(section)), undefined)
})

t('[ALLOW-14] a project whose section is deleted is closed, and the API can continue it', () => {
  const site = open(section)
  site.submit()
  site.finish()
  const { spent } = site.row()
  site.home.self = { ...site.home.self, people: undefined }
  site.send({ kind: 'configured' })
  assert.match(site.submit(), 'the allocation of PHYSICS was removed')
  site.set(dated(-9, 900))
  assert.equal([spent === '0', site.row().spent, site.submit()], [false, spent, 'submitted'])
})

t('[ALLOW-14] a deleted section leaves its last values, and starts the grace period', () => {
  const site = open(`${section}members = ["ada", "former"]`)
  const configure = (text: string): void => {
    site.home.self = { ...site.home.self, people: rulesOf(text) }
    site.send({ kind: 'configured' })
  }
  configure(`${section.replace('5000', '70')}members = ["ada"]\nper_user_limit = "2 cr"`)
  site.until(10)
  configure('')
  site.until(20)
  configure('')
  const { amount, members, perUserLimit } = site.row()
  assert.equal([amount, members, perUserLimit], ['70000000', ['ada'], '2000000'])
  const { term } = view(site.home).get('allowances', 'project/physics')!.allowance
  assert.equal(term.removedEpochMs, startMs + 10_000)
})

t('the configuration requires a total and two valid dates together', () => {
  assert.equal(
    rulesOf(section)?.projects.get('PHYSICS')?.allowance?.term?.untilEpochMs,
    Date.UTC(2025, 11, 31, 23),
  )
  for (const [text, message] of [
    [section.replace(/end.*/, ''), /a total requires the keys start and end/],
    [section.replace('cr', 'cr a year'), /requires an allocation without a period/],
    [section.replace('2025-12', '2024-12'), /is before the start/],
    [section.replace('12-31', '02-30'), /expected a date/],
    [section.replace('"2025-12-31"', '2025-02-30'), /invalid date/],
    [section.replace('"2025-12-31"', '2025-12-31 12:00:00'), /expected a date/],
    [`${section}members = ["claim:hpc"]`, /sign_on.groups_claim/],
    [
      `${section}members = ["ada@b.example"]\nper_user_limit = "1 cr"`,
      /cannot have a per-user limit/,
    ],
  ] as const) {
    assert.throws(() => rulesOf(text), message)
  }
})

t('dates in the configuration need no quotes', () => {
  const members = 'members = ["%end = 2025-01-01"]'
  for (const text of [
    section.replaceAll(/"(2025.*)"/g, "$1 # the grant's\r") + members,
    `[project]\nPHYSICS = {allocation="5000 cr","start"=2025-01-01,${members},end=2025-12-31}`,
  ]) {
    assert.equal(rulesOf(text), rulesOf(section + members))
  }
})

t("a month's report includes the usage of a removed allocation", () => {
  const site = open()
  site.set(dated(-9, 900))
  site.submit()
  site.finish()
  site.remove()
  const all = { payer: undefined, name: undefined, after: undefined, limit: 9 }
  const spentIn = (month: string | undefined) =>
    listAllocations(site.context(), { ...all, month }).allocations.map(
      ({ usage }) => usage?.[0]?.spent,
    )
  assert.equal([monthOf(startMs), '2020-01', undefined].map(spentIn), [[site.row().spent], [], []])
})

t('5,000 allocations are listed in pages, each once', () => {
  const site = open()
  for (let at = 0; at < 5_000; at++) site.set(dated(0, 900), { payer: 'project', name: `P${at}` })
  const names: string[] = []
  let after: string | undefined
  do {
    const page = listAllocations(site.context(), {
      payer: undefined,
      name: undefined,
      month: '2025-06',
      limit: 1_000,
      after,
    })
    names.push(...page.allocations.map(({ name }) => name))
    after = page.next
  } while (after !== undefined)
  assert.equal([names.length, new Set(names).size], [5_000, 5_000])
})
