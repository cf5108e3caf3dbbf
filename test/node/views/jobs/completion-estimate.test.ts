// Tests that a job's estimated completion time matches the actual one.

import {
  estimateCompletion,
  spread,
  timeLeft,
  type Run,
} from '../../../../node/views/jobs/completion-estimate.ts'
import type { JobId } from '../../../../protocol/base/ids.ts'
import type { Tables } from '../../../../protocol/base/tables.ts'
import type { Job } from '../../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../../protocol/machine/model/tables.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('completion estimates')
const minute = 60_000

interface Plan {
  readonly tasks: number
  readonly slots: number
  /** The duration of the nth task. */
  readonly ms: (task: number) => number
  /** The gap between two tasks in one slot. */
  readonly betweenMs?: number
  readonly pause?: readonly [fromMs: number, toMs: number]
}

/** Simulates slots that each run one task after another. */
function runsOf({ tasks, slots, ms, betweenMs = 0, pause: [from, to] = [0, 0] }: Plan) {
  const free = Array.from({ length: slots }, () => 1)
  return Array.from({ length: tasks }, (_, task) => {
    const slot = free.indexOf(Math.min(...free))
    const next = free[slot]!
    const startedMs = next >= from && next < to ? to : next
    const endedMs = startedMs + ms(task)
    free[slot] = endedMs + betweenMs
    return { startedMs, endedMs }
  })
}

/**
 * Returns the ratio of the estimate to the true remaining time, after a fraction of the job's
 * duration.
 */
function saidOf(plan: Plan, part: number, readOf = 1): number | undefined {
  const all = runsOf(plan)
  const end = Math.max(...all.map(({ endedMs }) => endedMs))
  const nowMs = end * part
  const seen = all
    .filter((one, at) => one.startedMs <= nowMs && at % readOf === 0)
    .map(({ startedMs, endedMs }): Run => ({ startedMs, ...(endedMs <= nowMs && { endedMs }) }))
  const left = all.filter(({ endedMs }) => endedMs > nowMs).length / readOf
  const said = timeLeft(seen, { left, nowMs })
  return said === undefined ? undefined : said / (end - nowMs)
}

t('the estimate is accurate for long, short, uniform and varied tasks, and after a pause', () => {
  const plans: Readonly<Record<string, Plan>> = {
    'long ones that begin together': { tasks: 400, slots: 36, ms: () => 30 * minute },
    'of many lengths': { tasks: 500, slots: 10, ms: (task) => (1 + ((task * 7) % 13)) * minute },
    'short ones, with more between them than in them': {
      tasks: 3_000,
      slots: 20,
      ms: () => 1_000,
      betweenMs: 3_000,
    },
    'after a night without work': {
      tasks: 1_000,
      slots: 10,
      ms: () => 2 * minute,
      pause: [20 * minute, 800 * minute],
    },
  }
  for (const [name, plan] of Object.entries(plans)) {
    for (const part of [0.85, 0.9, 0.95]) {
      const said = saidOf(plan, part) ?? NaN
      assert.ok(said > 0.6 && said < 1.6, `${name}, at ${part}: ${said}`)
    }
  }
  const large = { tasks: 40_000, slots: 100, ms: (task: number) => (5 + (task % 5)) * minute }
  for (const part of [0.1, 0.5, 0.9]) {
    const said = saidOf(large, part, 20) ?? NaN
    assert.ok(said > 0.8 && said < 1.25, `one of 20 is read, at ${part}: ${said}`)
  }
})

t('gives no estimate for few tasks, or for a job that makes no progress', () => {
  const runs = runsOf({ tasks: 30, slots: 1, ms: () => minute })
  assert.equal(timeLeft(runs.slice(0, 9), { left: 21, nowMs: 10 * minute }), undefined)
  assert.ok(timeLeft(runs.slice(0, 10), { left: 20, nowMs: 10 * minute }))
  assert.equal(timeLeft([], { left: 20, nowMs: 10 * minute }), undefined)
})

t('gives no estimate once tasks have stopped starting and ending', () => {
  const runs = runsOf({ tasks: 1_000, slots: 9, ms: () => 500 })
  const lastMs = Math.max(...runs.map(({ endedMs }) => endedMs))
  const after = (ms: number, ...running: Run[]) =>
    timeLeft([...runs, ...running], { left: 18, nowMs: lastMs + ms })
  assert.ok(after(5_000), 'a short pause')
  assert.equal(after(30_000), undefined, 'the other tasks are queued')
  assert.equal(after(30_000, { startedMs: lastMs }), undefined, 'a task hangs')
  assert.ok(after(30_000, { startedMs: lastMs + 29_900 }), 'a task has started again')
})

t('samples tasks evenly, regardless of gaps in their numbers', () => {
  assert.equal(
    spread(
      [
        [3, 5],
        [8, 8],
        [10, 12],
      ],
      100,
    ),
    [3, 4, 5, 8, 10, 11, 12],
  )
  assert.equal(
    spread(
      [
        [3, 5],
        [8, 8],
        [10, 12],
      ],
      3,
    ),
    [3, 5, 10],
  )
  const many = spread([[0, 99_999]], 2_000)
  assert.equal([many.length, many[1], many.at(-1)], [2_000, 50, 99_950])
})

t(
  "estimates a job's end time and cost from its finished tasks, and caches the estimate briefly",
  () => {
    const id = 'aaaabbbbcccc' as JobId
    const runs = runsOf({ tasks: 20, slots: 1, ms: () => minute })
    const homeTasks = new Map(
      runs.map(({ startedMs, endedMs }, task) => [
        taskKey(id, task),
        {
          job: id,
          task,
          state: 'done',
          report: { started_ms: startedMs, ended_ms: endedMs },
        },
      ]),
    )
    const tables = new Map<string, Map<string, unknown>>([
      ['homeTasks', homeTasks],
      ['jobNotes', new Map([[id, { document: { tasks: '0-39' } }]])],
    ]) as Tables
    const job = {
      id,
      total: 40,
      done: 20,
      failed: 0,
      cancelled: 0,
      spent: 5_000_000n,
      state: { kind: 'open' },
    } as Job
    assert.equal(estimateCompletion(tables, job, 20 * minute), {
      endsAboutEpochMs: 40 * minute,
      costsAbout: '10000000',
    })
    assert.equal(
      estimateCompletion(tables, { ...job, state: { kind: 'ended' } } as Job, 20 * minute),
      {},
    )
    tables.get('homeTasks')!.clear()
    const endAt = (nowMs: number): unknown =>
      estimateCompletion(tables, job, nowMs).endsAboutEpochMs
    assert.equal(
      [endAt(20 * minute + 9_000), endAt(20 * minute + 10_000)],
      [40 * minute, undefined],
      'open pages poll every second, but tasks are read only every 10 s',
    )
  },
)
