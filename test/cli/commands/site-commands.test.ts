// Tests the administrator's commands against fixture responses: health for users and monitoring
// programs, guest jobs, and reports.

import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { monthsOf } from '../../../cli/commands/report.ts'
import type { BidsResponse, CallRow } from '../../../protocol/api/bids.ts'
import type { GuestsResponse } from '../../../protocol/api/guests.ts'
import type { HealthResponse } from '../../../protocol/api/health.ts'
import type { ReportResponse } from '../../../protocol/api/report.ts'
import { skipIfRemote } from '../../e2e/remote/switch.ts'
import { assert, suite } from '../../harness.ts'
import { fixtureEpochMs, fixtureNode, run } from '../fixture-node.ts'

const t = suite('site administration commands')

const well: HealthResponse = {
  site: 'a.example',
  state: 'ok',
  peersUp: 2,
  peersKnown: 3,
  holding: [],
  findings: [
    {
      check: 'drained',
      severity: 'info',
      count: 1,
      text: 'the site takes no new work: new | disks',
      todo: 'gridnode admin undrain',
      sinceEpochMs: fixtureEpochMs - 7_200_000,
    },
  ],
}
const ill: HealthResponse = {
  ...well,
  state: 'warning',
  findings: [
    {
      check: 'spool',
      severity: 'warning',
      count: 1,
      text: 'the spool | is 95 % full',
      todo: 'raise staging.spool_max',
    },
    { check: 'clock', severity: 'warning', count: 1, text: 'wrong', todo: 'timedatectl' },
    ...well.findings,
  ],
}

t('health prints a status line and exit code for monitoring, then the details', async (ctx) => {
  for (const [answer, code, first] of [
    [well, 0, 'OK: a.example is drained, 2 of 3 other sites can be reached'],
    [ill, 1, 'WARNING: the spool / is 95 % full; and 1 more'],
    [{ ...ill, state: 'critical' }, 2, 'CRITICAL: the spool / is 95 % full; and 1 more'],
  ] as const) {
    const { directory } = await fixtureNode(ctx, { 'GET /v1/health': { json: answer } })
    const ran = await run(ctx, ['health', '--dir', directory], { columns: 80 })
    const [line, ...more] = ran.out.split('\n')
    assert.equal([ran.code, ran.err, line], [code, '', first])
    assert.match(
      more.join('\n'),
      'info drained for 2h\n' +
        '  the site takes no new work: new | disks\n  → gridnode admin undrain\n',
    )
  }
})

t('health --quiet prints nothing if healthy, and UNKNOWN for a missing site', async (ctx) => {
  skipIfRemote(ctx, 'a data directory without a config')
  const { directory, stop } = await fixtureNode(ctx, { 'GET /v1/health': { json: well } })
  const quiet = await run(ctx, ['health', '--quiet', '--dir', directory])
  assert.equal([quiet.code, quiet.out], [0, ''])
  await stop()
  const away = await run(ctx, ['health', '--quiet', '--dir', directory])
  assert.equal([away.code, away.err], [3, ''])
  assert.match(away.out, /^UNKNOWN: no site found in .*\n$/)
})

t(
  'health is UNKNOWN for bad arguments, CRITICAL for a stopped or unresponsive daemon',
  async (ctx) => {
    const directory = ctx.tmp()
    writeFileSync(join(directory, 'gridnode.toml'), '')
    const health = async (...args: string[]): Promise<string> => {
      const { code, out } = await run(ctx, ['health', '--dir', directory, ...args])
      return `${code} ${out}`
    }
    for (const wrong of ['--bogus', '--timeout=soon', 'word']) {
      assert.match(await health(wrong), /^3 UNKNOWN: .*\n$/)
    }
    assert.match(await health(), /^2 CRITICAL: .* is not running/)
    assert.equal(await health('--json'), '2 ')
    const silent = createServer((socket) => socket.resume()).listen(join(directory, 'node.sock'))
    ctx.after(() => void silent.close())
    await once(silent, 'listening')
    assert.match(await health('-t', '1'), /^2 CRITICAL: .* did not respond within 1 s\n$/)
  },
)

const call: CallRow = {
  epochMs: fixtureEpochMs,
  times: 1,
  home: 'b.example',
  tasks: 16,
  cores: 1,
  memoryMib: 1_024,
  gpus: 0,
  walltimeSeconds: 3_600,
  by: 'program',
  row: 'night',
  factorPermille: 800,
  taskPrice: '2400000',
  outcome: 'won',
  wonTasks: 12,
}
const { factorPermille: _, taskPrice: _price, ...unpriced } = call

t(
  "bids lists each bid's price, what determined that price, and the auction's outcome",
  async (ctx) => {
    const answer: BidsResponse = {
      calls: [
        call,
        { ...call, by: 'load', factorPermille: 1_255, gpus: 1, cores: 4, outcome: 'lost' },
        { ...call, by: 'nobody', trouble: 'it ended with 3' },
        {
          ...unpriced,
          times: 4,
          by: 'nobody',
          trouble: 'it ended with 3',
          outcome: 'refused',
          refusal: { reason: 'busy', detail: 'did not answer' },
        },
        {
          ...unpriced,
          row: '-',
          by: 'rules',
          outcome: 'refused',
          refusal: { reason: 'cores', detail: 'a task wants 64 cores, at most 32' },
        },
      ],
      total: 320,
      won: 200,
      lost: 100,
      refused: 20,
      sinceEpochMs: fixtureEpochMs,
    }
    const { directory, asked } = await fixtureNode(ctx, { 'GET /v1/bids': { json: answer } })
    const ran = await run(ctx, ['bids', '--home', 'b.example', '--dir', directory], {
      columns: 140,
    })
    assert.equal([ran.code, ran.err, asked[0]?.query], [0, '', { limit: '20', home: 'b.example' }])
    const lines = ran.out
      .split('\n')
      .map((line) => line.replace(/^\S+ +/, '').replace(/ {2,}/g, ' | '))
    assert.equal(lines, [
      'HOME | REQUESTED | ROW | FACTOR | BY | PER TASK | OUTCOME',
      'b.example | 16 × 1 core, 1h | night | 0.80 | program | 2.40 | won, 12 tasks',
      'b.example | 16 × 4 cores, 1 GPU, 1h | night | 1.255 | load | 2.40 | lost',
      'b.example | 16 × 1 core, 1h | night | 0.80 | no response | 2.40 | won, 12 tasks ' +
        '(pricing program: it ended with 3)',
      'b.example | 16 × 1 core, 1h | night | - | no response | - | refused 4 times: it ended with 3',
      'b.example | 16 × 1 core, 1h | - | - | rules | - | refused: a task wants 64 cores, at most 32',
      lines.at(-2)!,
      '',
    ])
    assert.match(lines.at(-2)!, /^calls since \S+: 200 won, 100 lost, 20 refused$/)
    assert.equal((await run(ctx, ['bids', '--limit', '0', '--dir', directory])).code, 2)
  },
)

t('start notes that --dir overrides GRIDNODE_DIR when they differ', async (ctx) => {
  const [one, other] = [ctx.tmp(), ctx.tmp()]
  const env = { GRIDNODE_DIR: other }
  const both = await run(ctx, ['start', '--dir', one], { env })
  assert.match(both.err, `note: --dir ${one} overrides GRIDNODE_DIR (${other})\n`)
  assert.ok(!(await run(ctx, ['start', '--dir', other], { env })).err.includes('note:'))
})

const guests: GuestsResponse = {
  guests: [
    {
      home: 'b.example',
      owner: 'ada',
      job: '3f2a91c0b7d4',
      name: 'long',
      running: 3,
      waiting: 2,
      cores: 6,
      sinceEpochMs: fixtureEpochMs - 60_000,
      localIds: ['4711', '4712'],
      held: '2500000',
    },
  ],
  total: 3,
}

t('guests prints one line per job, and the number of omitted jobs', async (ctx) => {
  const { directory, asked } = await fixtureNode(ctx, { 'GET /v1/guests': { json: guests } })
  const ran = await run(ctx, ['guests', '--limit', '1', '--dir', directory], { columns: 100 })
  assert.equal([ran.code, ran.err, asked[0]?.query], [0, '', { limit: '1' }])
  assert.match(ran.out, /^b\.example +ada +3f2a91c0b7d4 +long +3 +2 +6 +1m +4711 \+1 +2\.5/m)
  assert.match(ran.out, 'and 2 more: --limit 3\n')
})

t('guests end requires a reason', async (ctx) => {
  const { directory, asked } = await fixtureNode(ctx, {
    'POST /v1/guests/end': { json: { home: 'b.example', owner: 'ada', job: 'ab', tasks: 2 } },
  })
  const dir = ['--dir', directory]
  assert.equal((await run(ctx, ['guests', 'end', '4711', ...dir])).code, 2)
  assert.equal((await run(ctx, ['guests', 'end', '4711', '--reason', ' ', ...dir])).code, 2)
  assert.equal(asked, [])
  const ran = await run(ctx, ['guests', 'end', '4711', '--reason', 'new disks', ...dir])
  assert.equal(
    [ran.code, ran.out],
    [0, '2 tasks of job ab of ada at b.example are being cancelled\n'],
  )
  assert.equal(JSON.parse(asked[0]!.text), { id: '4711', reason: 'new disks' })
})

const sums = { tasks: 3, failed: 1, coreSeconds: 5_400, gibSeconds: 0, amount: '0', jobs: 2 }
const used: ReportResponse = {
  site: 'a.example',
  scope: 'own',
  by: ['month', 'project'],
  since: '2025-11',
  rows: [
    { of: ['2026-02', ''], ...sums, amount: '0' },
    { of: ['2026-02', '=cmd()'], ...sums, amount: '12000001' },
  ],
  total: {
    ...sums,
    tasks: 6,
    amount: '12000001',
    cpuSeconds: 2_700,
    measuredSeconds: 3_000,
    gpuSeconds: 7_200,
    waitedSeconds: 660,
  },
}

t('report prints the same rows as a table and for spreadsheets', async (ctx) => {
  const { directory, asked } = await fixtureNode(ctx, { 'GET /v1/report': { json: used } })
  const words = ['report', '--dir', directory, '--by', 'project,month', '--project', 'x']
  const text = await run(ctx, [...words, '--period', 'last-month'], { columns: 100 })
  assert.equal(
    [text.code, text.err, asked[0]?.query],
    [
      0,
      '',
      {
        from: '2026-02',
        until: '2026-02',
        scope: 'own',
        by: 'project,month',
        project: 'x',
      },
    ],
  )
  const [, first, second, all] = text.out.split('\n').map((line) => line.split(/ {2,}/).join(' '))
  assert.equal(
    [first, second?.startsWith('2026-02 =cmd()')],
    ['2026-02 (none) 3 1 1.5 - 0.0 0.0 - 0.00 2', true],
  )
  assert.equal(all, 'total 6 1 1.5 90 % 2.0 0.0 1m50s 12.00 2')
  assert.match(text.out, '\nrecorded since 2025-11')
  const csv = await run(ctx, [...words, '--format', 'csv'])
  assert.equal(
    csv.out,
    'month,project,tasks,' +
      'failed,core_hours,gib_hours,credits,jobs,cpu_hours,gpu_hours,' +
      'waited_hours,refunded_credits,discarded_core_hours\r\n' +
      '"2026-02","",3,1,1.5000,0.0000,0.000000,2,0.0000,0.0000,0.0000,0.000000,0.0000\r\n' +
      '"2026-02","\'=cmd()",3,1,1.5000,0.0000,12.000001,2,0.0000,0.0000,0.0000,0.000000,0.0000\r\n',
  )
  const opened = await run(ctx, [...words, '--spreadsheet', '--comma'])
  assert.match(opened.out, '\ufeffmonth;project;')
  assert.match(opened.out, ';1,5000;0,0000;12,000001;2;0,0000;')
  assert.equal((await run(ctx, [...words, '--comma', '--json'])).code, 2)
  for (const wrong of [
    ['--by', 'day'],
    ['--for', 'all'],
    ['-f', 'pdf'],
    ['-p', '2026-13'],
  ]) {
    assert.equal((await run(ctx, [...words, ...wrong])).code, 2)
  }
})

t('report prints an HTML page without scripts, and escapes user text', async (ctx) => {
  const name = '<img src=x onerror=alert(1)>'
  const rows = used.rows.map((row) => ({ ...row, of: ['2026-02', name] }))
  const { directory } = await fixtureNode(ctx, { 'GET /v1/report': { json: { ...used, rows } } })
  const { code, out } = await run(ctx, [
    'report',
    '--dir',
    directory,
    '-p',
    'last-month',
    '--project',
    name,
    '-f',
    'html',
  ])
  assert.equal(code, 0)
  assert.match(out, '<h1>Usage and cost of jobs from a.example</h1>')
  assert.match(out, '<p>2026-02, project &lt;img src=x onerror=alert(1)&gt; (months in UTC)</p>')
  assert.match(out, '<td>&lt;img src=x onerror=alert(1)&gt;</td>')
  assert.match(out, /<tr class="total">\s*<td>total<\/td>[^]*<td class="number">12.000001<\/td>/)
  assert.equal(/<script|<img|<link|url\(|https?:/.exec(out), null)
})

t(
  'report --by job lists each job, and sums the usage of jobs not recorded individually',
  async (ctx) => {
    const json: ReportResponse = {
      site: 'a.example',
      scope: 'own',
      by: ['job', 'name', 'project', 'site'],
      since: '2026-01',
      rows: [
        {
          of: ['3db7c01a22e94f10', 'fit', 'physics', 'b.example'],
          ...sums,
          amount: '36300000',
        },
      ],
      total: { ...sums, amount: '36300000' },
      unlisted: { ...sums, tasks: 1, amount: '2500000' },
    }
    const { directory, asked } = await fixtureNode(ctx, { 'GET /v1/report': { json } })
    const words = ['report', '--dir', directory, '--by', 'job']
    const text = await run(ctx, words, { columns: 100 })
    assert.equal([text.code, text.err, asked[0]?.query['by']], [0, '', 'job'])
    assert.match(text.out, /^JOB +NAME +PROJECT +SITE +TASKS +CORE-HOURS +CPU USED +COST \(cr\)\n/)
    assert.match(text.out, /^3db7c01a22e94f10 +fit +physics +b\.example +3 +1\.50 +- +36\.30\n/m)
    assert.match(
      text.out,
      '\n1 more task costing 2.50 cr, from jobs that are not recorded individually\n',
    )
    const csv = await run(ctx, [...words, '-f', 'csv'])
    assert.match(csv.out, /^job,name,project,site,tasks,.*\r\n"3db7c01a22e94f10","fit","physics",/)
    assert.equal((await run(ctx, [...words, '--for', 'here'])).code, 2)
  },
)

t("report --by job shows job numbers, and explains the self-test's jobs", async (ctx) => {
  const total = { ...sums, amount: '1' }
  const rows = [{ of: ['3db7c01a22e94f10', 'gridnode-self-test'], number: 42, ...total }]
  const json = { site: 'a', scope: 'own', by: ['job', 'name'], since: '2026-01', rows, total }
  const { directory } = await fixtureNode(ctx, { 'GET /v1/report': { json } })
  const { out } = await run(ctx, ['report', '--dir', directory, '--by', 'job'], { columns: 100 })
  assert.match(out, /JOB NUMBER\n3db7.* 42\ntotal.*\ngridnode-self-test: .*tests overflow/)
})

t(
  'report -f ur writes a usage record per job, and warns of usage not recorded per job',
  async (ctx) => {
    const json: ReportResponse = {
      site: 'a.example',
      scope: 'own',
      since: '2026-01',
      by: ['month', 'user', 'queue', 'job', 'name', 'project', 'site'],
      rows: [
        {
          of: ['2026-02', 'ada', '', '3db7c01a22e94f10', 'fit', 'physics', 'b.example'],
          ...sums,
          amount: '36300000',
        },
      ],
      total: { ...sums, amount: '36300000' },
      unlisted: { ...sums, tasks: 1, amount: '2500000' },
    }
    const { directory, asked } = await fixtureNode(ctx, { 'GET /v1/report': { json } })
    const words = ['report', '--dir', directory, '-f', 'ur']
    const { out, err, code } = await run(ctx, words)
    assert.equal([code, asked[0]?.query['by']], [0, 'month,user,queue,job'])
    assert.match(out, '<urf:LocalUserId>ada</urf:LocalUserId>')
    assert.match(out, '<urf:LocalGroupId>physics</urf:LocalGroupId>')
    assert.match(out, '<urf:Charge urf:unit="credit">36.300000</urf:Charge>')
    assert.equal(
      err,
      'not exported: 1 more task costing 2.50 cr, from jobs that are not recorded individually\n',
    )
    for (const wrong of [
      ['--by', 'job'],
      ['--for', 'others'],
    ]) {
      assert.equal((await run(ctx, [...words, ...wrong])).code, 2)
    }
  },
)

t('report converts a period to a range of months, and rejects a reversed range', () => {
  assert.equal(monthsOf('2026', '2026-03'), { from: '2026-01', until: '2026-12' })
  assert.equal(monthsOf('2025-11..2026-02', '2026-03'), { from: '2025-11', until: '2026-02' })
  assert.equal(monthsOf('last-month', '2026-01'), { from: '2025-12', until: '2025-12' })
  assert.throws(() => monthsOf('2026-02..2026-01', '2026-03'), /expected a month/)
})
