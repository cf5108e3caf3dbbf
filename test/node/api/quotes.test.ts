// Tests the rate limit on a user's quotes, and how long a quote is cached.

import { openQuotes } from '../../../node/api/quotes.ts'
import type { Loop, LoopEvent } from '../../../node/loop/loop.ts'
import { openWatchers } from '../../../node/loop/watchers.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { quoteKey } from '../../../protocol/rules/market/quote-key.ts'
import { assert, suite } from '../../harness.ts'
import { selfOf } from '../../protocol/machine/pair.ts'
import { jobWith } from '../../sim/actors/users.ts'
import { identityOf } from '../../sim/site/identity.ts'

const t = suite('price quotes in the daemon')

const plan = {
  shares: [],
  startSeconds: 0,
  doneSeconds: 0,
  cost: microcredits(0n),
  rank: 0n,
}

/** A stub core that returns the same plan for every request. */
function quotes(
  nextEpochMs?: number,
): { readonly asked: LoopEvent[] } & ReturnType<typeof openQuotes> {
  const asked: LoopEvent[] = []
  const watchers = openWatchers()
  const loop: Loop = {
    push(testEvent) {
      asked.push(testEvent)
      if (testEvent.kind !== 'quoteRequested') return
      watchers.respond(testEvent.request, {
        kind: 'quoted',
        tasks: 1,
        budget: microcredits(0n),
        plans: [plan],
        shown: 1,
        all: 1,
        best: 0,
        takes: {},
        entries:
          nextEpochMs === undefined
            ? {}
            : { 'b.example': { kind: 'refused', reason: 'busy', detail: '', nextEpochMs } },
      })
    },
    configure: () => undefined,
    now: () => 0,
    tables: new Map(),
    idle: () => true,
    stop: () => undefined,
  }
  const self = selfOf(identityOf(0), 'ab'.repeat(32) as never)
  return { asked, ...openQuotes({ self, loop, watchers }) }
}

const { document } = jobWith({})

t(
  'a cached quote matches a job that differs only in begin time, inputs or environment',
  async () => {
    const node = quotes()
    const other: JobDocument = {
      ...document,
      nonce: 'ff'.repeat(16),
      begin_ms: 7,
      inputs_bytes: 1,
      environment: [],
    }
    assert.refused(await node.cached(quoteKey(other, {}), undefined), 'not_found')
    const answer = await node.request(document, {})
    assert.equal(await node.cached(quoteKey(other, {}), undefined), answer)
    assert.refused(
      await node.cached(quoteKey({ ...document, cores: 2 }, {}), undefined),
      'not_found',
    )
    assert.refused(await node.cached(quoteKey(document, { sites_max: 1 }), undefined), 'not_found')
  },
)

t('a different deadline expression does not match a cached quote', async () => {
  const node = quotes()
  const [until6, until7] = [{ deadline_ms: 6 }, { deadline_ms: 7 }]
  const answer = await node.request(document, until6, 'in 2h')
  assert.equal(await node.cached(quoteKey(document, until7, 'in 2h'), undefined), answer)
  assert.refused(
    await node.cached(quoteKey(document, until6, 'the next 18:00:00'), undefined),
    'not_found',
  )
  assert.refused(await node.cached(quoteKey(document, {}), undefined), 'not_found')
})

t('[QUOTE-4] each user gets 60 quotes per minute, independently of other users', async () => {
  const node = quotes()
  for (let count = 0; count < 60; count++) assert.ok((await node.request(document, {})).ok)
  assert.refused(await node.request(document, {}), 'busy')
  assert.ok((await node.request({ ...document, key: '00'.repeat(32) }, {})).ok)
  assert.equal(node.asked.length, 61)
})

t('rejects an invalid job without contacting any site', async () => {
  const node = quotes()
  assert.refused(await node.request({ ...document, tasks: '3-1' }, {}), 'malformed')
  assert.refused(await node.request({ ...document, requirements: '1 +' }, {}), 'bad_expression')
  assert.refused(
    await node.request({ ...document, sites: ['z.example' as never] }, {}),
    'malformed',
  )
  assert.equal(node.asked, [])
})

t(
  '[RENT-5] a rental search uses one quote of the rate limit, and --take reuses the offers last shown',
  async () => {
    const now = Date.now()
    const node = quotes(now + 4 * 3_600_000)
    const job = { document, constraints: {}, times: undefined, pieces: undefined }
    const range = { earliestEpochMs: now, latestEpochMs: now + 86_400_000, machines: [] }
    const search = (take?: number) => node.requestRental(job, { ...range, take })
    const shown = await search()
    assert.equal(node.asked.length, 2)
    assert.equal(await search(9), shown)
    assert.equal([await search(1), node.asked.length], [shown, 2])
    // The table is used once, and one that was not shown is not retained.
    for (let count = 3; count < 60; count++) assert.ok((await search(1)).ok)
    assert.equal(node.asked.length, 2 + 2 * 57)
    assert.refused(await search(), 'busy')
    assert.refused(
      await node.requestRental(job, { ...range, latestEpochMs: 1, take: 1 }),
      'malformed',
    )
  },
)
