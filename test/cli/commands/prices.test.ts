// Tests `gridnode sites prices`: the list of this site, that of another one, and a site without a list.

import type { PricesResponse } from '../../../protocol/api/prices.ts'
import { assert, suite } from '../../harness.ts'
import { fixtureNode, run } from '../fixture-node.ts'

const t = suite('gridnode sites prices')

const row = {
  name: 'default',
  hours: [],
  homes: [],
  task: '0',
  coreHour: '3000000',
  gibHour: '0',
  gpuHour: '20000000',
  factorPermilleMax: 2_000,
}
const answer: PricesResponse = {
  site: 'b.example',
  own: false,
  epochMs: Date.UTC(2026, 0, 3, 13, 5),
  offsetMinutes: 60,
  now: { row: 'default', coreHour: '3000000', askedCoreHour: '6000000', factorPermille: 2_000 },
  guests: {
    fromEpochMs: Date.UTC(2026, 0, 2, 23),
    untilEpochMs: Date.UTC(2026, 0, 4, 23),
    cores: 64,
  },
  rows: [
    {
      ...row,
      name: 'night',
      hours: ['mon-sun 20:00-07:00'],
      coreHour: '1000000',
      gpuHour: '12000000',
    },
    { ...row, name: 'partners', homes: ['a.example'], coreHour: '2400000', gpus: false },
    {
      ...row,
      name: 'large',
      memoryMibMin: 262_144,
      memoryMibMax: 524_288,
      factorPermilleMax: 1_250,
    },
    row,
  ],
}

t('lists the price rows in order, and the price currently in effect', async (ctx) => {
  const { directory, asked } = await fixtureNode(ctx, { 'GET /v1/prices': { json: answer } })
  const ran = await run(ctx, ['prices', 'b.example', '--dir', directory], { columns: 110 })
  assert.equal(ran, {
    code: 0,
    err: '',
    out: `\
b.example, sat 14:05 local time (+01:00): 6.00 cr per core-hour for this site now \
(default 3.00, 2.0x due to
load)
NAME      WHEN                 FOR                      TASK  CORE-HOUR  GIB-HOUR  GPU-HOUR  IF FULL
night     mon-sun 20:00-07:00  all                      0.00       1.00      0.00     12.00     2.0x
partners  always               a.example, without GPUs  0.00       2.40      0.00     20.00     2.0x
large     always               256 GiB to 512 GiB       0.00       3.00      0.00     20.00    1.25x
default   always               all                      0.00       3.00      0.00     20.00     2.0x
prices are in cr; they rise with the load, up to the factor under IF FULL
the first matching row applies; guests until mon 00:00 on at most 64 cores
`,
  })
  assert.equal(asked[0]?.query, { site: 'b.example' })
})

t(
  'shows only the default price row, with a caveat, for a site that runs an older gridnode version',
  async (ctx) => {
    const { offsetMinutes: _, guests: __, ...older } = answer
    const now = { ...answer.now, factorPermille: 1_000, askedCoreHour: '3000000' }
    const json = { ...older, now, rows: [row], reasons: ['prices for the queue big do not count'] }
    const { directory } = await fixtureNode(ctx, { 'GET /v1/prices': { json } })
    const ran = await run(ctx, ['prices', 'b.example', '--dir', directory], { columns: 100 })
    assert.equal(
      ran.out,
      `\
b.example: 3.00 cr per core-hour for this site now (default)
NAME     WHEN    FOR  TASK  CORE-HOUR  GIB-HOUR  GPU-HOUR  IF FULL
default  always  all  0.00       3.00      0.00         -        -
prices are in cr; they rise with the load, up to the factor under IF FULL
prices for the queue big do not count
`,
    )
    assert.equal((await run(ctx, ['prices', 'a', 'b', '--dir', directory])).code, 2)
  },
)

t(
  "shows the time zone, the pricing program's factor, and prices that need the whole walltime in set hours",
  async (ctx) => {
    const now = { ...answer.now, factorPermille: 694, factorByProgram: true }
    const rows = [{ ...row, hours: ['20:00-07:00'], wholeWalltime: true }]
    const json = { ...answer, timeZone: 'Europe/Berlin', now, rows }
    const { directory } = await fixtureNode(ctx, { 'GET /v1/prices': { json } })
    const { out } = await run(ctx, ['prices', 'b.example', '--dir', directory], { columns: 110 })
    assert.match(
      out,
      /local time \(Europe\/Berlin, \+01:00\).*\n.* 0\.694x set by its pricing program\)\n/,
    )
    assert.match(out, /20:00-07:00 +entire walltime within hours/)
  },
)
