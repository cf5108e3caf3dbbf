// Tests the conversion of the records of jobs, auctions and tranches.

import { marketRecords } from '../../../node/migrations/market-records.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { migrated } from './migrated.ts'

const t = suite('migration of market records')

type Row = readonly [table: string, key: string, stored: unknown, converted: unknown]

async function check(ctx: Context, rows: readonly Row[]): Promise<void> {
  const writes = rows.map(([table, key, value]) => ({ table, key, value }))
  const store = await migrated(ctx, writes, [marketRecords])
  for (const [table, key, , converted] of rows) {
    assert.equal(await store.get(table, key), converted, `${table} ${key}`)
  }
}

/** A record that gains or changes these fields. */
function changed(table: string, key: string, stored: object, fields: object = {}): Row {
  return [table, key, stored, { ...stored, ...fields }]
}

t('a message becomes a reason code, regardless of the names in it', async (ctx) => {
  const failed = (detail: string, reason?: string): Row =>
    changed('homeTasks', detail, { state: 'failed', detail }, reason ? { reason } : {})
  const waiting = (note: string, reason?: string): Row[] => [
    changed('jobs', note, { note }, reason ? { wait: { reason } } : {}),
    changed('jobOrders', note, { words: note }, reason ? { wait: { reason } } : {}),
  ]
  await check(ctx, [
    failed('killed at its walltime', 'walltime'),
    failed('killed for using more memory than it asked for', 'memory'), // verbatim
    failed('exit code 3', 'exit_code'),
    failed('promised outputs are not there: memory.csv, walltimes.txt', 'missing_output'),
    failed('gave up after 5 attempts: b.example: killed at its walltime', 'attempts_exhausted'),
    failed('no memory of it'),
    changed('homeTasks', 'again', { state: 'waiting', detail: 'exit code 3' }),
    changed('homeTasks', 'coded', { state: 'failed', detail: 'exit code 3', reason: 'memory' }),
    ...waiting('waits for its begin', 'begin_time'),
    ...waiting('held, and waits for its begin at 2026-12-24 18:00:00Z', 'begin_time'),
    ...waiting('waits for job 3f2a91c0b7d4 to be done', 'dependency'),
    ...waiting('held: its owner may release it', 'held'),
    ...waiting('2 running, 7 waiting for others of the job, at most 2 at once', 'task_limit'),
    ...waiting('a note for its begin'),
  ])
})

t('the prefix of a refusal becomes a field, once', async (ctx) => {
  const task = (detail: string, fields?: object): Row =>
    changed('hostTasks', detail, { how: 'refused', detail }, fields)
  const rejection = { kind: 'refused', reason: 'ability', detail: 'rejected: too short' }
  const busy = { kind: 'refused', reason: 'busy', detail: 'no capacity' }
  await check(ctx, [
    task('full: refused: job limit', { refusal: 'full', detail: 'refused: job limit' }),
    task('source: status 404', { refusal: 'source', detail: 'status 404' }),
    task('source: task 7: status 404', { refusal: 'source_task', detail: 'status 404' }),
    task('the inputs could not be fetched'),
    changed(
      'hostTranches',
      'a',
      { phase: 'settling', detail: 'tooLarge: memory' },
      { restarts: 0, refusal: 'tooLarge', detail: 'memory' },
    ),
    changed('hostTranches', 'b', { phase: 'staging', detail: 'full: disk', restarts: 2 }),
    changed(
      'auctions',
      'a',
      { entries: { b: rejection, c: busy } },
      { entries: { b: { ...rejection, isRejection: true }, c: busy } },
    ),
  ])
})

t('missing fields get their values, and obsolete ones go', async (ctx) => {
  const allocated = { cores: 4, tasks: 1, millicores: 1_000 }
  const start = { awardedEpochMs: 5, dueEpochMs: 5 }
  const returned = { site: 'b', words: 'no reason was recorded' }
  await check(ctx, [
    ['hostContracts', 'a', { cores: 1, allocated: { ...allocated, rateFactor: 4 } }, { cores: 1 }],
    changed('hostContracts', 'b', { cores: 1, allocated }),
    changed(
      'homeTranches',
      'a',
      { movedEpochMs: 5, copy: { user: 'ada', bytes: 9 } },
      { start, copy: { user: 'ada', seconds: 0 } },
    ),
    changed('homeTranches', 'b', { movedEpochMs: 7, start }),
    changed('holdChecks', 'a', { size: 1 }, { usedMin: 0n }),
    changed('keys', 'a', { token: { active: 2 } }, { token: { active: 1 } }),
    changed(
      'jobs',
      'j',
      { user: 'ada', note: '', isPurged: true, refusedBy: [{ site: 'b' }] },
      { refusedBy: [returned] },
    ),
    ['homeTasks', 'j/0', { job: 'j', state: 'done', discarded: {} }, { job: 'j', state: 'done' }],
    changed('homeTasks', 'k/0', { job: 'k', state: 'done', discarded: {} }),
    changed('children', 'key/a/b', { jobs: ['j'] }, { singleton: 'ada/a/b' }),
    changed('children', 'j', { jobs: ['j'] }),
    ['siteRates', 'b', { home: [], isReporting: true }, { home: [] }],
    ['timers', 'round/j', 1, undefined],
    ['timers', 'lease/a', 1, 1],
  ])
})
