// Tests reports: how months of usage are selected and summed, and that text in CSV remains text.

import { csvText } from '../../../protocol/accounting/csv.ts'
import {
  parseSplit,
  reportColumns,
  reportOf,
  restOf,
  type MonthOfUsage,
  type ReportQuery,
} from '../../../protocol/accounting/report.ts'
import { assert, suite } from '../../harness.ts'
import { always, fc } from '../../property.ts'
import { must } from '../rules/ledger/sites.ts'

const t = suite('usage reports')

const asked: ReportQuery = {
  us: 'a',
  scope: 'own',
  from: '2026-01',
  until: '2026-12',
  by: ['month'],
  only: {},
}

function used(change: Partial<MonthOfUsage>): MonthOfUsage {
  return {
    month: '2026-01',
    home: 'a',
    site: 'b',
    user: 'ada',
    project: '',
    queue: '',
    tasks: 1,
    failed: 0,
    core_s: 10,
    gib_s: 20,
    amount: 5n,
    ...change,
  }
}

function rowsOf(records: readonly MonthOfUsage[], change: Partial<ReportQuery> = {}) {
  return must(reportOf(records, { ...asked, ...change })).rows.map(({ of, tasks, amount }) => [
    ...of,
    tasks,
    amount,
  ])
}

t('a month without usage has a row of zeros for each group', () => {
  const records = [
    used({ project: 'x' }),
    used({ project: 'y', month: '2026-03', amount: 7n }),
    used({ project: 'x', month: '2026-03', user: 'bob' }),
  ]
  assert.equal(rowsOf(records), [
    ['2026-01', 1, 5n],
    ['2026-02', 0, 0n],
    ['2026-03', 2, 12n],
  ])
  assert.equal(rowsOf(records, { by: ['project', 'month'] }), [
    ['2026-01', 'x', 1, 5n],
    ['2026-01', 'y', 0, 0n],
    ['2026-02', 'x', 0, 0n],
    ['2026-02', 'y', 0, 0n],
    ['2026-03', 'x', 1, 5n],
    ['2026-03', 'y', 1, 7n],
  ])
})

t(
  'project names that differ only in case are merged into one row, spelled as in the config',
  () => {
    const records = ['tg-abc', 'TG-Abc', 'Label', 'label'].map((project) => used({ project }))
    const byProject = { by: ['project'], projects: ['TG-ABC'] } as const
    assert.equal(rowsOf(records, byProject), [
      ['Label', 2, 10n],
      ['TG-ABC', 2, 10n],
    ])
    assert.equal(rowsOf(records, { ...byProject, only: { project: 'tG-abC' } }), [
      ['TG-ABC', 2, 10n],
    ])
  },
)

t(
  'a monthly report has rows of zeros for ledger months before the first usage and after the last',
  () => {
    const known = { from: '2025-12', until: '2026-04' }
    const records = [used({ month: '2026-02' })]
    assert.equal(rowsOf(records, { known }), [
      ['2026-01', 0, 0n],
      ['2026-02', 1, 5n],
      ['2026-03', 0, 0n],
      ['2026-04', 0, 0n],
    ])
    assert.equal(rowsOf(records, { known, from: '2026-04', until: '2026-04' }), [
      ['2026-04', 0, 0n],
    ])
    assert.equal(rowsOf(records, { known, from: '2026-05' }), [], 'these months are in the future')
    assert.equal(rowsOf(records, { known, by: ['site'] }), [['b', 1, 5n]])
  },
)

t('job counts are summed, and a usage record without a job count adds zero', () => {
  const records = [used({ jobs: 2 }), used({}), used({ jobs: 1, month: '2026-02' })]
  const { rows, total } = must(reportOf(records, asked))
  assert.equal([...rows.map(({ jobs }) => jobs), total.jobs], [2, 1, 3])
})

t('a report by job has one named row per job and site, most expensive first', () => {
  const of = (job: string, change: Partial<MonthOfUsage>): MonthOfUsage =>
    used({ job, name: `n${job}`, project: 'x', ...change })
  const records = [
    of('1', {}),
    of('2', { amount: 9n }),
    of('1', { month: '2026-03', amount: 6n }),
    of('1', { site: 'c', amount: 10n }),
  ]
  const by = parseSplit('job')!
  assert.equal(rowsOf(records, { by }), [
    ['1', 'n1', 'x', 'b', 2, 11n],
    ['1', 'n1', 'x', 'c', 1, 10n],
    ['2', 'n2', 'x', 'b', 1, 9n],
  ])
  const months = rowsOf(records, { by: parseSplit('job,month')! })
  assert.equal(
    months.map(([month, job, , , site]) => [month, job, site]),
    [
      ['2026-01', '1', 'c'],
      ['2026-01', '2', 'b'],
      ['2026-03', '1', 'b'],
      ['2026-01', '1', 'b'],
    ],
  )
  assert.equal(
    [parseSplit('name'), parseSplit('job,day'), parseSplit('site,month')],
    [undefined, undefined, ['month', 'site']],
  )
})

t('usage that the per-job rows do not cover is reported as a remainder', () => {
  const total = (records: readonly MonthOfUsage[]) => must(reportOf(records, asked)).total
  const [all, part] = [total([used({}), used({ amount: 2n })]), total([used({})])]
  assert.equal([restOf(all, part)?.tasks, restOf(all, part)?.amount], [1, 2n])
  assert.equal([restOf(part, part), restOf(part, all)], [undefined, undefined])
})

t(
  'usage can be selected for own jobs, guest jobs or all jobs run here, and filters match exactly',
  () => {
    const records = [
      used({ amount: 1n }),
      used({ site: 'a', amount: 2n }),
      used({ home: 'b', site: 'a', user: '', amount: 4n }),
      used({ month: '2025-12', amount: 8n }),
    ]
    const sum = (change: Partial<ReportQuery>): bigint =>
      must(reportOf(records, { ...asked, ...change })).total.amount
    assert.equal(sum({ scope: 'own' }), 3n)
    assert.equal(sum({ scope: 'others' }), 4n)
    assert.equal(sum({ scope: 'here' }), 6n)
    assert.equal(sum({ only: { site: 'a' } }), 2n)
    assert.equal(sum({ only: { user: 'ad' } }), 0n)
    assert.equal(sum({ from: '2025-12' }), 11n)
  },
)

t('the rows sum to the total, for any choice of columns', async () => {
  const word = fc.constantFrom('a', 'b', 'c')
  const record = fc.record({
    month: fc.constantFrom('2026-02', '2026-05'),
    home: word,
    site: word,
    user: word,
    project: word,
    queue: word,
    tasks: fc.nat(9),
    failed: fc.nat(9),
    core_s: fc.nat(),
    gib_s: fc.nat(),
    amount: fc.bigInt(0n, 1n << 50n),
  })
  await always(
    fc.property(fc.array(record), fc.subarray([...reportColumns]), (records, by) => {
      const { rows, total } = must(reportOf(records, { ...asked, by }))
      assert.equal(
        rows.reduce((sum, { amount }) => sum + amount, 0n),
        total.amount,
      )
      assert.equal(
        rows.reduce((sum, { core_s }) => sum + core_s, 0),
        total.core_s,
      )
    }),
  )
})

t('a report with more than 10,000 rows is rejected', () => {
  const records = Array.from({ length: 5_001 }, (_, at) =>
    used({ user: String(at), month: at === 0 ? '2026-02' : '2026-01' }),
  )
  const refused = reportOf(records, { ...asked, by: ['month', 'user'] })
  assert.equal(refused, { ok: false, refusal: { reason: 'too_many_rows', max: 10_000 } })
})

t('CSV escapes text that could be a formula, and leaves numbers unquoted', () => {
  const texts = [
    '=1+1',
    ' =1',
    '\u200b@x',
    '-5',
    '+1',
    '＝1',
    "'quoted",
    '\t=1',
    '\u0001=2',
    'plain',
    'a "b", c',
    'a=1',
    '',
  ]
  const [, ...lines] = csvText(
    ['text', 'n'],
    texts.map((text) => [text, -3]),
  ).split('\r\n')
  assert.equal(lines, [
    '"\'=1+1",-3',
    '"\' =1",-3',
    '"\'\u200b@x",-3',
    '"\'-5",-3',
    '"\'+1",-3',
    '"\'＝1",-3',
    '"\'\'quoted",-3',
    '"\'=1",-3',
    '"\'=2",-3',
    '"plain",-3',
    '"a ""b"", c",-3',
    '"a=1",-3',
    '"",-3',
    '',
  ])
  assert.equal(csvText(['name'], [['a\u009b\u202eb']]), 'name\r\n"ab"\r\n')
  const half = [{ decimal: '-0.500000' }, 'a;b']
  assert.equal(csvText(['credits', 'of'], [half]), 'credits,of\r\n-0.500000,"a;b"\r\n')
  assert.equal(
    csvText(['credits', 'of'], [half], { hasMark: true, hasCommas: true }),
    '\ufeffcredits;of\r\n-0,500000;"a;b"\r\n',
  )
})
