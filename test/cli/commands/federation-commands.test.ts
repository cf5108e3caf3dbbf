// Tests `offers`, `peers`, `ledger` and `invite`: text for an 80-column terminal, JSON, and the
// requests to the daemon.

import { join } from 'node:path'
import type { LedgerEntryRow, LedgerSummary } from '../../../protocol/api/ledger.ts'
import { skipIfRemote } from '../../e2e/remote/switch.ts'
import { assert, suite } from '../../harness.ts'
import { fixtureEpochMs, fixtureNode, refused, run } from '../fixture-node.ts'
import { offerRow, offerRows, peerRows } from '../fixtures.ts'

const wide = { columns: 80 }

const offers = suite('gridnode sites')
const noPeers = { 'GET /v1/peers': { json: [] } }

offers('lists the sites within 80 columns, the local site first', async (ctx) => {
  const { directory } = await fixtureNode(ctx, {
    ...noPeers,
    'GET /v1/offers': { json: offerRows },
  })
  const ran = await run(ctx, ['offers', '--dir', directory], wide)
  assert.equal(ran, {
    code: 0,
    err: '',
    out: `\
SITE                             FREE  CORES   MEMORY  WAITING  SPEED  CORE-HOUR
a.example*                          2      4    8 GiB        3   1.0x       0.05
b.example                          96    128  512 GiB        3   1.5x       0.08
cluster-with-a-long-name.depar…  down      4    8 GiB        3  0.85x       0.05

SITE                                                    MAXTIME  TYPE
a.example*                                                   1d  embedded
b.example                                                    1d  slurm
cluster-with-a-long-name.department.university.example       1d  embedded
* this site; CORE-HOUR: posted price in cr
`,
  })
})

offers('omits redundant columns before it truncates the name of a site', async (ctx) => {
  const json = [{ ...offerRows.find(({ own }) => own)!, site: 'hpc.physics.example' }]
  const { directory } = await fixtureNode(ctx, { ...noPeers, 'GET /v1/offers': { json } })
  const ran = await run(ctx, ['sites', '--dir', directory], wide)
  assert.match(ran.out, /^hpc\.physics\.example\* .* embedded$/m)
  assert.match((await run(ctx, ['sites', '--dir', directory])).out, /SPEED +CORE-HOUR +NOW/)
})

offers('explains the attributes that are easily misread', async (ctx) => {
  const attributes = { sandbox: 'none', additions: '1' }
  const json = offerRows.map((row) => ({ ...row, scheduler: 'slurm', attributes }))
  const { directory } = await fixtureNode(ctx, { ...noPeers, 'GET /v1/offers': { json } })
  const ran = await run(ctx, ['sites', '--dir', directory, 'a.example'], wide)
  assert.match(ran.out, /sandbox +none \(scheduler.bubblewrap .*\n +additions +1 \(.*prologs/)
})

offers('a drain counts the siblings that can still start', async (ctx) => {
  const { directory } = await fixtureNode(ctx, {
    'POST /v1/drain': { json: { detail: 'drained' } },
    'GET /v1/view/guests': { json: { jobs: [{}, { copies: 1 }], running: 2, waiting: 1 } },
  })
  const ran = await run(ctx, ['admin', 'drain', '--dir', directory])
  assert.match(ran.out, 'drained\nremaining tasks: 2 running, 1 waiting (1 sibling), which can')
})

offers('marks a drained site', async (ctx) => {
  const drained = offerRows.map((row) => ({ ...row, coresPerTaskMax: 0 }))
  const { directory } = await fixtureNode(ctx, { ...noPeers, 'GET /v1/offers': { json: drained } })
  const ran = await run(ctx, ['offers', '--dir', directory], wide)
  assert.match(ran.out, /a\.example\* +drained +4 /)
})

offers('shows the time from which a site accepts guest jobs', async (ctx) => {
  const closed = offerRows.map((row) => ({
    ...row,
    coresPerTaskMax: 0,
    guestsFromEpochMs: fixtureEpochMs + 60_000,
  }))
  const { directory } = await fixtureNode(ctx, { ...noPeers, 'GET /v1/offers': { json: closed } })
  const ran = await run(ctx, ['offers', '--dir', directory], wide)
  assert.match(ran.out, /b\.example +from \d\d:\d\d +128 /)
})

offers('shows the current price of a loaded site next to its posted price', async (ctx) => {
  const loaded = offerRows.map((row) => ({ ...row, askedCoreHour: '100000' }))
  const { directory } = await fixtureNode(ctx, { ...noPeers, 'GET /v1/offers': { json: loaded } })
  const ran = await run(ctx, ['offers', '--dir', directory], wide)
  assert.match(ran.out, /a\.example\*.* 0\.05 +0\.10\s/)
})

offers(
  'shows several maximum task sizes if, for example, one allows more cores and another more time',
  async (ctx) => {
    const largest = [
      { cores: 64, memoryMib: 65_536, walltimeSeconds: 3_600 },
      { cores: 4, memoryMib: 8_192, walltimeSeconds: 604_800 },
    ]
    const { directory } = await fixtureNode(ctx, {
      'GET /v1/offers': { json: offerRows.map((row) => ({ ...row, largest })) },
    })
    const ran = await run(ctx, ['offers', '--dir', directory, 'a.example'], wide)
    assert.match(ran.out, / max task +64 cores, 64 GiB, 1h\n +max task +4 cores, 8 GiB, 7d\n/)
  },
)

offers('shows one site in full, and lists the known sites if the name is unknown', async (ctx) => {
  const { directory } = await fixtureNode(ctx, {
    ...noPeers,
    'GET /v1/offers': { json: offerRows },
  })
  const ran = await run(ctx, ['offers', '--dir', directory, 'a.example'], wide)
  assert.equal(ran, {
    code: 0,
    err: '',
    out: `\
a.example (this site)
  cores         2 free of 4, at most 4 per task
  memory        4 GiB free of 8 GiB, at most 8 GiB per task
  tasks         2 running, 3 pending
  walltime      at most 1d
  speed         1.0x the reference core
  prices        0.001 cr per task, 0.05 cr per core-hour, 0.005 cr per GiB-hour
  scheduler     embedded
  offer         number 17, expires in 4m
  os            linux
  arch          x86_64
  software_gcc  12.2
  modules       not listed; the site may have other versions of its software
`,
  })
  const unknown = await run(ctx, ['offers', '--dir', directory, 'z.example'], wide)
  assert.equal(unknown.code, 1)
  assert.match(unknown.err, "no offer from 'z.example'; sites with offers: b.example, a.example")
})

offers('sends the --where expression to the daemon, and reports its rejection', async (ctx) => {
  const { directory, asked } = await fixtureNode(ctx, {
    'GET /v1/offers': ({ query }) =>
      query['where'] === 'cores_free > 50'
        ? { json: [offerRow] }
        : refused(400, 'bad_expression', "unknown name 'cors' at 0"),
  })
  const args = ['offers', '--json', '--dir', directory, '--where']
  const good = await run(ctx, [...args, 'cores_free > 50'])
  assert.equal(JSON.parse(good.out), [offerRow])
  const bad = await run(ctx, [...args, 'cors > 1'])
  assert.equal(
    [bad.code, JSON.parse(bad.err)],
    [
      1,
      {
        error: { code: 'bad_expression', message: "unknown name 'cors' at 0" },
      },
    ],
  )
  assert.equal(asked.length, 2)
})

offers('--attributes lists the names that expressions can use, without a daemon', async (ctx) => {
  const ran = await run(ctx, ['offers', '--attributes'], wide)
  assert.equal([ran.code, ran.err], [0, ''])
  assert.match(ran.out, /^cores_free +integer +free cores at the time of the offer$/m)
  assert.ok(ran.out.split('\n').every((line) => line.length <= 80 && !line.includes('…')))
})

offers(
  '[PROTOCOL-1] names the sites that have no offer because of their protocol number',
  async (ctx) => {
    const text =
      'c.example must upgrade gridnode: it uses protocol 1, and a.example uses protocol 2'
    const peer = { ...peerRows[0]!, site: 'c.example', problem: { reason: 'protocol', text } }
    const { directory } = await fixtureNode(ctx, {
      'GET /v1/offers': { json: offerRows },
      'GET /v1/peers': { json: [peer] },
    })
    assert.match((await run(ctx, ['sites', '--dir', directory], wide)).out, `\n${text}\n`)
    const one = await run(ctx, ['sites', '--dir', directory, 'c.example'], wide)
    assert.match(one.err.replaceAll(/\s+/g, ' '), text)
  },
)

const peers = suite('gridnode sites peers')

peers('lists the peers with their credit limits and connection errors', async (ctx) => {
  const { directory } = await fixtureNode(ctx, { 'GET /v1/peers': { json: peerRows } })
  const ran = await run(ctx, ['peers', '--dir', directory, '-a'], wide)
  assert.equal(ran, {
    code: 0,
    err: '',
    out: `\
SITE       STATE  OFFER AGE  BALANCE  MAY OWE US  WE MAY OWE  UNSENT  VERSION
b.example  up           12s    -0.12       10.00       20.00       0  -
c.example  down        none     0.00        0.00        5.00       3  -
b.example: admitted by a.example
  /ip4/127.0.0.1/tcp/4001
c.example: connection refused since 2m
c.example: admitted by b.example
  /ip4/127.0.0.1/tcp/4002
`,
  })
})

peers('omits closed sites unless --all is given', async (ctx) => {
  const [first, second] = peerRows
  const json = [first, { ...second!, closed: true }]
  const { directory } = await fixtureNode(ctx, { 'GET /v1/peers': { json } })
  const few = await run(ctx, ['peers', '--dir', directory], wide)
  assert.match(few.out, /^b\.example .*\nand 1 closed site: --all\n$/m)
  assert.match((await run(ctx, ['peers', '--all', '--dir', directory], wide)).out, /^c\.example/m)
})

const ledger = suite('gridnode billing ledger')

const summary: LedgerSummary = {
  site: 'a.example',
  federation: 'ab'.repeat(32),
  federationName: 'campus',
  entries: 1_234,
  rootHash: 'cd'.repeat(32),
  pairs: [
    {
      site: 'b.example',
      balance: '-120000',
      weOweLimit: '20000000',
      theyOweLimit: '10000000',
      heldByUs: '400000',
      heldByThem: '0',
      claimedByThem: '120000',
      claimedByUs: '0',
    },
  ],
}
const entry: LedgerEntryRow = {
  index: 1_233,
  sid: 'ef'.repeat(32),
  kind: 'hold',
  from: 'a.example',
  to: 'b.example',
  number: 2,
  body: { e: 1, amount: '400000', tasks: 4, valid_until: fixtureEpochMs },
}

ledger('shows balances', async (ctx) => {
  const { directory } = await fixtureNode(ctx, { 'GET /v1/ledger': { json: summary } })
  const ran = await run(ctx, ['ledger', '--dir', directory], wide)
  assert.equal(ran, {
    code: 0,
    err: '',
    out: `\
ledger of a.example: 1234 entries
  federation campus
  root hash  ${'cd'.repeat(32)}

WITH       BALANCE  WE RESERVE  THEY RESERVE  WE CLAIM  THEY CLAIM
b.example    -0.12        0.40          0.00      0.00        0.12

a positive balance is owed to this site; 'gridnode sites peers' shows the limits
`,
  })
})

ledger('shows the latest entries, or the specified ones', async (ctx) => {
  const { directory, asked } = await fixtureNode(ctx, {
    'GET /v1/ledger': { json: summary },
    'GET /v1/ledger/entries': { json: [entry] },
  })
  const base = ['ledger', '--dir', directory, 'entries']
  const last = await run(ctx, [...base, '-n', '5'], wide)
  assert.equal(
    last.out,
    `\
INDEX  KIND  FROM       TO         NO  STATEMENT     CONTENT
 1233  hold  a.example  b.example   2  efefefefefef  amount=400000 tasks=4 vali…
`,
  )
  const full = await run(ctx, [...base, '--from', '7', '--full'], wide)
  assert.equal(
    full.out,
    `\
1233  hold 2, a.example to b.example
     ${'ef'.repeat(32)}
     e 1
     amount 400000
     tasks 4
     valid_until ${fixtureEpochMs}
`,
  )
  const queries = asked.filter((one) => one.path.endsWith('/entries')).map((one) => one.query)
  assert.equal(queries, [
    { from: '1229', limit: '5' },
    { from: '7', limit: '20' },
  ])
})

ledger(
  "export writes the ledger to a local directory, and credit sets a site's credit limit",
  async (ctx) => {
    skipIfRemote(ctx, 'an export into a directory')
    const cwd = ctx.tmp()
    const { directory, asked } = await fixtureNode(ctx, {
      'POST /v1/ledger/export': ({ text }) => ({
        json: { ...(JSON.parse(text) as object), entries: 5, rootHash: 'cd'.repeat(32) },
      }),
      'POST /v1/credit': { json: { sid: 'ef'.repeat(32) } },
    })
    const exported = await run(ctx, ['ledger', '--dir', directory, 'export', 'out'], { cwd })
    assert.equal(
      exported.out,
      `\
5 entries written to ${join(cwd, 'out')}, root hash
  ${'cd'.repeat(32)}
verify the export with: gridnode audit verify out
`,
    )
    const credit = ['ledger', '--dir', directory, 'credit', 'b.example', '2.5']
    const given = await run(ctx, credit)
    assert.equal(
      given.out,
      `\
b.example may owe this site up to 2.50 cr
  statement ${'ef'.repeat(32)}
`,
    )
    assert.equal(
      asked.map((one) => JSON.parse(one.text) as unknown),
      [{ directory: join(cwd, 'out') }, { site: 'b.example', limit: '2500000' }],
    )
  },
)

const invite = suite('gridnode admin invite')

invite('prints only the token on stdout', async (ctx) => {
  const { directory, asked } = await fixtureNode(ctx, {
    'POST /v1/invites': {
      json: { token: 'gridnode-join-v1.abc', expiresEpochMs: fixtureEpochMs + 7_200_000 },
    },
  })
  const ran = await run(ctx, ['invite', '--dir', directory, '--valid', '2h'])
  assert.equal(ran, {
    code: 0,
    out: 'gridnode-join-v1.abc\n',
    err:
      'valid for one site for 2h, until 2026-03-01 14:00:00Z. ' +
      'On the new site, run: gridnode join TOKEN\n' +
      "If that site does not exist yet, pass the token in a file to 'gridnode init --join'.\n",
  })
  assert.equal(JSON.parse(asked[0]!.text), { valid_seconds: 7_200 })
})

const federation = suite('gridnode sites federation')

federation(
  'setting a policy without witness sites requires an explicit --quorum 0',
  async (ctx) => {
    const { directory, asked } = await fixtureNode(ctx, {
      'GET /v1/federation': { json: {} },
      'GET /v1/info': { json: { site: 'a.example' } },
      'GET /v1/peers': { json: [{ site: 'x.one' }, { site: 'x.two' }] },
      'POST /v1/federation/policy': { json: { sid: 'ab'.repeat(32) } },
    })
    const slip = await run(ctx, ['federation', '--dir', directory, 'policy'])
    assert.equal([slip.code, asked.length], [2, 0])
    assert.match(slip.err, '--witness SITE is required')
    const meant = await run(ctx, ['federation', '--dir', directory, 'policy', '--quorum', '0'])
    assert.equal([meant.code, asked.length], [0, 2])
    const unclear = await run(ctx, ['federation', '--dir', directory, 'policy', '--witness', 'x'])
    assert.match(unclear.err, 'ambiguous: x.one, x.two')
    for (const [names, words] of [
      [['a'], '1 of 1 witness: a.example itself cannot spend site allocations'],
      [
        ['a', 'b', 'c'],
        '3 of 3 witnesses: all must be up; a fourth witness would allow 1 to be down',
      ],
      [['a', 'b', 'c', 'd'], '3 of 4 witnesses: 1 may be down'],
    ] as const) {
      const witnesses = names.flatMap((name) => ['--witness', name])
      const set = await run(ctx, ['federation', '--dir', directory, 'policy', ...witnesses])
      assert.match(set.out, `policy set: ${words}\n`)
    }
  },
)
