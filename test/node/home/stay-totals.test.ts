// Tests the sums of waiting core time, and their limits.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { openStayRecords } from '../../../node/home/stays/stay-records.ts'
import {
  staysResponse,
  totalLimits,
  withInterval,
  type Waiting,
} from '../../../node/home/stays/stay-totals.ts'
import { clock } from '../../../node/system/clock.ts'
import { dayMs } from '../../../protocol/base/units.ts'
import { knownCause } from '../../../protocol/rules/jobs/stay-reasons.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('the waiting core time of jobs that stay')
const minuteOf = (day: number) => ({ fromEpochMs: day * dayMs, untilEpochMs: day * dayMs + 60_000 })
const job = (user: string, subject: string, more = {}): Waiting => ({
  user,
  cause: { code: 'cpu', subject },
  tasks: 1,
  cores: 1,
  ...more,
})

t('[STAY-4] reasons are ordered by the core time of the period', () => {
  const now = [
    job('ada', 'sve'),
    job('bob', 'sve', { tasks: 2, cores: 4, sinceEpochMs: 8 * dayMs + 30_000 }),
  ]
  const earlier = withInterval([], [job('ada', 'avx2', { cores: 100 })], minuteOf(1))
  const totals = withInterval(earlier, now, minuteOf(8))
  const rows = (days: number) =>
    staysResponse(totals, now, { days, nowEpochMs: 8 * dayMs }).rows.map(
      ({ subject, coreSeconds, cores, users }) =>
        `${subject} ${coreSeconds} ${cores} ${users[0]!.user}`,
    )
  assert.equal(rows(7), ['sve 300 9 bob'])
  assert.equal(rows(8), ['avx2 6000 0 ada', 'sve 300 9 bob'])
  assert.equal(withInterval(totals, [], minuteOf(38)), [])
})

t('[STAY-4] one user cannot displace the others, and no time is lost at a limit', () => {
  const many = (create: (name: string) => Waiting) =>
    Array.from({ length: 2_000 }, (_, at) => create(`n${at}`))
  const waiting = [...many((name) => job('ada', name)), ...many((name) => job(name, 'sve'))]
  const totals = withInterval(withInterval([], waiting, minuteOf(1)), waiting, minuteOf(1))
  assert.equal(totals.filter(({ user }) => user === 'ada').length, totalLimits.perUserAndDay + 1)
  assert.equal(totals.length, totalLimits.perDay + 1)
  assert.equal(
    totals.reduce((sum, one) => sum + one.coreSeconds, 0),
    4_000 * 120,
  )
})

t('[STAY-2] a code of a later version, or a subject that is not a word, is not shown', () => {
  assert.equal(knownCause({ code: 'later', subject: 'a\nb' }), { code: 'other' })
})

t('[STAY-3] a report of overflow expires, and does not revive an ended native job', async (ctx) => {
  const { now } = clock
  ctx.after(() => void (clock.now = now))
  clock.now = () => dayMs
  const jobs = new Map([['j', { native: { id: 1 }, state: { kind: 'open' } }]])
  const records = openStayRecords({
    directory: ctx.tmp(),
    loop: { tables: new Map([['jobs', jobs]]) },
    logger: console,
    self: () => ({ site: 'a.example' }),
    settings: () => 0,
  } as never)
  ctx.after(() => records.stop())
  records.setOverflow({ jobs: [1, 2].map((id) => ({ id, ...job('ada', 'sve') })) })
  jobs.clear()
  const waiting = async () => (await records.read(1)).rows[0]?.tasks ?? 0
  assert.equal(await waiting(), 1)
  clock.now = () => dayMs + 60_000
  assert.equal(await waiting(), 0)
})

t("[STAY-4] erasure removes a user's name from the file, and keeps the time", async (ctx) => {
  const { now } = clock
  ctx.after(() => void (clock.now = now))
  clock.now = () => dayMs
  const directory = ctx.tmp()
  const records = openStayRecords({
    directory,
    loop: { tables: new Map() },
    logger: console,
    self: () => ({ site: 'a.example' }),
    settings: () => 0,
  } as never)
  ctx.after(() => records.stop())
  await records.read(1)
  records.setOverflow({ jobs: ['ada', 'bob'].map((user, id) => ({ id, ...job(user, 'sve') })) })
  clock.now = () => dayMs + 30_000
  await records.read(1)
  records.setOverflow({ jobs: [] })
  assert.equal([records.erase('bob'), records.erase('bob')], [true, false])
  const stored = readFileSync(join(directory, 'stay-reasons.json'), 'utf8')
  assert.equal([stored.includes('ada'), stored.includes('bob')], [true, false])
  assert.equal((await records.read(1)).rows[0]!.users, [
    { user: 'ada', coreSeconds: 30 },
    { user: '(others)', coreSeconds: 30 },
  ])
})
