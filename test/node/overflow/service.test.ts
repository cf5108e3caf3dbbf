// Tests the decisions of the overflow service, and how it reads input that it cannot trust.

import { execFileSync } from 'node:child_process'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  barAfterReturn,
  isAutomatic,
  isWaiting,
  mayPassLimit,
  windowOf,
} from '../../../node/overflow/service/candidates.ts'
import { extendedLimit } from '../../../node/overflow/service/follow.ts'
import { parseOffers } from '../../../node/overflow/service/market.ts'
import { isOptedIn } from '../../../node/overflow/service/opt-in.ts'
import { hasForfeited, lostPoints, tiesOf, winsTie } from '../../../node/overflow/service/place.ts'
import { readSpool } from '../../../node/overflow/service/requests.ts'
import { findArguments, parseEnvironment } from '../../../node/overflow/service/saved-job.ts'
import { nameOf, parseQueue } from '../../../node/overflow/service/slurm.ts'
import { readStatus, serviceFindings, statusFile } from '../../../node/overflow/service/status.ts'
import { scanPauseMs } from '../../../node/overflow/service/watch.ts'
import { assert, suite } from '../../harness.ts'
import { queued, queueRow, savedRecord, separator } from './queue-rows.ts'

const t = suite('overflow service')

const isMovable = (job = queued(), barred = new Map(), now = 2_000) =>
  isWaiting(job, 'grid', now, false) && isAutomatic(job, barred, now, { autoConstraints: 'off' })

t(
  '[ADMIT-7] a job with a constraint overflows automatically only if the site has chosen that',
  () => {
    const choices = [{ autoConstraints: 'off' }, { autoConstraints: 'on' }] as const
    const listed = (job = queued()) => choices.map((one) => isAutomatic(job, new Map(), 2_000, one))
    assert.equal(listed(), [true, true])
    assert.equal(listed(queued({ Feature: 'haswell' })), [false, true])
  },
)

t('[NATIVE-12] the tasks of an array are listed as Slurm would start them', () => {
  const array = { first: 1, throttle: 0, moved: 0, active: 0, staying: [] }
  const listed = (tasks: string, change = {}) =>
    windowOf({ ...queued(), tasks }, { ...array, ...change })
  assert.equal([listed('1,2,3'), listed('2,3', { staying: [1] }), listed('2,3')], [1, 0, 4])
  const throttled = { throttle: 3, active: 1 }
  assert.equal(listed('5,6', throttled), 2)
  assert.equal(listed('5,6', { ...throttled, staying: [3, 9] }), 1)
})

t('[ADMIT-1] a job is listed only if its proxy could start, whichever reason Slurm shows', () => {
  const waits = (change: object, now = 1_000, hasOwnLimits = false) =>
    isWaiting(
      queued({ Partition: 'grid', Reason: 'PartitionDown', ...change }),
      'grid',
      now,
      hasOwnLimits,
    )
  assert.ok(waits({}))
  for (const change of [
    { EligibleTime: '1001' },
    { Dependency: 'afterok:3(unfulfilled)' },
    { PriorityLong: '0' },
    { Reason: 'JobArrayTaskLimit' },
    { Reason: 'QOSMaxJobsPerUserLimit' },
    { BatchFlag: '0' },
  ])
    assert.ok(!waits(change), JSON.stringify(change))
  assert.ok(waits({ Reason: 'QOSMaxJobsPerUserLimit' }, 1_000, true))
  const both = { Partition: 'grid,main', Reason: 'None' }
  assert.equal([waits(both, 1_003), waits(both, 1_004)], [false, true])
})

t(
  '[ADMIT-18] a job at a limit is listed if the QOS of a partition may be the cause or the cure',
  () => {
    const listed = (Reason: string, ...limitedPartitions: string[]): boolean => {
      const job = queued({ Reason })
      const hasOwnLimits = limitedPartitions.includes('grid-proxy')
      const mayPass = mayPassLimit(job, { hasOwnLimits, limitedPartitions })
      return (
        isWaiting(job, 'grid', 2_000, mayPass) &&
        isAutomatic(job, new Map(), 2_000, { autoConstraints: 'off' })
      )
    }
    for (const reason of ['QOSMaxCpuPerUserLimit', 'QOSGrpCpuLimit', 'MaxCpuPerAccount'])
      assert.equal(
        [listed(reason, 'main'), listed(reason, 'gpu'), listed(reason)],
        [true, false, false],
      )
    const reason = 'AssocMaxJobsLimit'
    assert.equal([listed(reason, 'main'), listed(reason, 'grid-proxy')], [false, true])
  },
)

t("[ADMIT-2] the saved arguments are those of the job's own record, or unknown", () => {
  const record = (id: number, uid: number, ...args: string[]) =>
    savedRecord(id, uid, 100, 0, 1_000, '/w', args.length + 1, '/w/j', ...args)
  const find = (...records: Buffer[]) =>
    findArguments(Buffer.concat(records), { ...queued(), command: '/w/j', directory: '/w' }, 22.05)
      ?.args
  assert.equal(find(record(6, 1_000, 'a'), record(7, 1_000, '', 'b c'), record(8, 1_000)), [
    '',
    'b c',
  ])
  assert.equal(find(record(7, 1_001, 'secret')), undefined)
  assert.equal(find(record(7, 1_000, 'a'), record(7, 1_000, 'b')), undefined)
  assert.equal(find(record(7, 1_000, 'cut').subarray(0, -2)), undefined)
  assert.equal(parseEnvironment(Buffer.from('\x02\0\0\0A=1\0B=x\ny\0')), ['A=1', 'B=x\ny'])
  assert.equal(parseEnvironment(Buffer.from('\x02\0\0\0A=1\0')), undefined)
})

t('[ADMIT-9] only the numbers in current offers count as free cores', () => {
  const offer = { site: 'b', up: true, coresFree: 8, coresPerTaskMax: 4, expiresInSeconds: 9 }
  assert.equal(parseOffers([{ ...offer, contended: true }]), 8)
  for (const change of [
    { own: true },
    { up: false },
    { frozen: true },
    { expiresInSeconds: 0 },
    { coresPerTaskMax: 0 },
    { coresFree: '8 Flags=MAINT' },
  ]) {
    assert.equal(parseOffers([{ ...offer, ...change }]), 0, JSON.stringify(change))
  }
})

t('[ADMIT-4] a job gets the age that it lost, and never more than the full age', () => {
  const rule = { kind: 'multifactor', ageWeight: 2_000, ageSecondsMax: 1_000 } as const
  const known = { place: { submitted: 700, accrued: 700, priority: 50 }, since: 1_000, bonus: 0 }
  assert.equal(
    [1_000, 1_700, 1_900, 2_000].map((now) => lostPoints(rule, queued(), known, now)),
    [600, 600, 200, 0],
  )
  assert.equal(lostPoints({ kind: 'basic' }, queued({ PriorityLong: '41' }), known, 1_000), 9)
  assert.equal(
    [1_121, 9_000].map((at) => hasForfeited(queued({ AccrueTime: `${at}` }), 1_000)),
    [false, true],
  )
})

t('[ADMIT-4] a tie is broken against later jobs only', () => {
  const place = { submitted: 700, accrued: 700, priority: 1 }
  const wins = (...times: string[]) =>
    winsTie(queued(), place, tiesOf(times.map((SubmitTime) => queued({ SubmitTime }))))
  assert.equal([wins('800'), wins('800', '600'), wins('1000'), wins()], [true, false, false, false])
})

t('[ADMIT-5] only the owner extends a limit, by at most a day', () => {
  const extended = (limitMinutes: number, uid = 1_000) =>
    extendedLimit(queued(), { uid, limitMinutes }, 20)
  assert.equal(
    [extended(31), extended(99_999), extended(29), extended(31, 1_001)],
    [31, 1_460, undefined, undefined],
  )
})

t("[ADMIT-6] a user's choice overrides the administrator's", () => {
  const enrolled = { users: ['ada'], accounts: ['physics'] }
  for (const [name, choice, account, expected] of [
    ['ada', 'unset', '', true],
    ['bob', 'unset', 'physics', true],
    ['bob', 'unset', 'law', false],
    ['bob', 'on', 'law', true],
    ['ada', 'off', 'physics', false],
  ] as const) {
    assert.equal(isOptedIn({ name, choice }, account, enrolled), expected)
  }
})

t('[ADMIT-7] only portable jobs that wait for their turn are moved', () => {
  assert.ok(isMovable(queued()))
  assert.ok(isMovable(queued({ TimeLimit: 'UNLIMITED' })))

  for (const change of [
    { Reason: 'Dependency' },
    { Reason: 'JobHeldUser' },
    { Reason: 'JobArrayTaskLimit' },
    { State: 'RUNNING' },
    { Requeue: '0' },
    { BatchFlag: '0' },
    { HetJobID: '7' },
    { Reservation: 'course' },
    { Licenses: 'matlab' },
    { ReqNodes: 'n1' },
    { OverSubscribe: 'NO' },
    { Comment: 'mine; gridnode: returned: too large' },
    { Comment: 'gridnode: returned: it stays at home: too large' },
    { Comment: 'gridnode: it stays at home: too large' },
  ]) {
    assert.ok(!isMovable(queued(change)), JSON.stringify(change))
  }
})

t('[ADMIT-7] a return stops an array for a time that doubles', () => {
  const task = queued({ JobID: '9', ArrayTaskID: '3' })
  const barred = new Map([[7, barAfterReturn(queued(), new Map(), 2_000)]])
  assert.equal(
    [2_599, 2_600].map((now) => isMovable(task, barred, now)),
    [false, true],
  )
  assert.equal(
    [2_599, 2_600].map((now) => barAfterReturn(task, barred, now).until),
    [2_600, 3_800],
  )
})

t('[ADMIT-7] a job moves only if it gains more than the margin', () => {
  const late = (now: number, StartTime: string, tasks = '') =>
    isMovable({ ...queued({ StartTime }), tasks }, new Map(), now)
  assert.equal(
    [late(1_000, '1061'), late(1_000, '1060'), late(5_000, '5030')],
    [true, false, false],
  )
  assert.equal([late(1_059, 'N/A'), late(1_060, 'N/A')], [false, true])
  assert.equal(late(5_000, '5030', '1,3,5,8'), true)
})

t('[ADMIT-8] a long queue is listed rarely', () => {
  assert.equal(
    [10, 100_000].map((jobs) => scanPauseMs({ jobs, tookMs: 20 })),
    [2_000, 200_000],
  )
})

t('[ADMIT-9] a comment cannot forge a job, and truncated output is an error', () => {
  const Comment = `|\n${queueRow({ JobID: '8' }).replaceAll(separator, '|')}`
  const jobs = parseQueue(queueRow({ Comment }), separator)
  assert.equal(
    jobs.map(({ id, memoryMib, gpus }) => [id, memoryMib, gpus]),
    [[7, 1_536, 2]],
  )
  assert.throws(() => parseQueue(queueRow().slice(0, 99), separator), /squeue printed no/)
})

t('[ADMIT-9] links, pipes and large files in the spool are ignored', (ctx) => {
  const spool = ctx.tmp()
  const path = (name: string): string => join(spool, String(process.getuid!()), name)
  for (const id of '1234') mkdirSync(path(id), { recursive: true })
  writeFileSync(path('1/limit'), '45\n')
  symlinkSync(path('1/limit'), path('2/limit'))
  execFileSync('mkfifo', [path('3/limit'), path('6')])
  writeFileSync(path('4/limit'), '45\n'.repeat(9_999))
  symlinkSync(path('1'), path('5'))
  assert.equal(Object.fromEntries(readSpool(spool, 99).map((one) => [one.id, one.limitMinutes])), {
    1: 45,
    2: 0,
    3: 0,
    4: 0,
  })
  assert.ok(readSpool(spool, 2).length <= 2)
})

t('a missing or old status means that the service has stopped', (ctx) => {
  const run = ctx.tmp()
  const codes = () => serviceFindings(readStatus(run)).map(({ code }) => code)
  assert.equal(codes(), ['overflow_stopped'])
  const status = { state: 'full', openCores: 0, proxies: 0, problems: [] }
  writeFileSync(statusFile(run), JSON.stringify({ ...status, updatedEpochMs: 1 }))
  assert.equal(codes(), ['overflow_stopped'])
  writeFileSync(statusFile(run), JSON.stringify({ ...status, updatedEpochMs: Date.now() }))
  assert.equal(codes(), [])
})

t('[ADMIT-12] only a hold for a failed launch is released', () => {
  const failures = ['launch failed requeued held', 'user env retrieval failed requeued held']
  const reasons = [...failures, 'JobHeldAdmin', 'JobHeldUser']
  assert.equal(
    reasons.map((Reason) => queued({ Reason }).hasLaunchFailed),
    [true, true, false, false],
  )
})

t('the name of several tasks selects no other job', () => {
  const names = ['', '3', '1,3,4,5'].map((tasks) => nameOf({ arrayId: 26, tasks }))
  assert.equal(names, ['26', '26_3', '26_[1,3-5]'])
})
