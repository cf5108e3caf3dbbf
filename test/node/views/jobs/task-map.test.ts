// Tests that the map of a job's tasks matches the states of the individual tasks.

import { openOverview } from '../../../../node/views/jobs/overview.ts'
import { taskMap } from '../../../../node/views/jobs/task-map.ts'
import type { JobId } from '../../../../protocol/base/ids.ts'
import type { Tables } from '../../../../protocol/base/tables.ts'
import type { HomeTask, Job } from '../../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../../protocol/machine/model/tables.ts'
import { assert, suite } from '../../../harness.ts'
import { always, fc } from '../../../property.ts'

const t = suite("map of a job's task states")
const id = 'aaaabbbbcccc' as JobId
/** Ordered from worst to best. */
const states = ['failed', 'cancelled', 'running', 'returning', 'queued', 'waiting', 'done'] as const
type State = (typeof states)[number]

/** Tasks 3, 4, 5, 7, 9, 11, … so that task numbers and positions differ. */
const numberOf = (place: number): number => (place < 3 ? 3 + place : 1 + 2 * place)

function mapOf(tasks: readonly State[], fields: number) {
  const numbers = tasks.map((_, place) => numberOf(place))
  // A task that was never awarded to a host has no record. Here, that is every second waiting task.
  const homeTasks = new Map(
    tasks.flatMap((state, place) => {
      const task = numbers[place]!
      const isNew = (state === 'waiting' || state === 'cancelled') && place % 2 === 1
      return isNew ? [] : [[taskKey(id, task), { job: id, task, state } as HomeTask]]
    }),
  )
  const waiting = numbers.filter((_, place) => tasks[place] === 'waiting')
  const job = {
    id,
    total: tasks.length,
    parked: [],
    waiting: waiting.map((one) => [one, one] as const),
    cancelled: tasks.filter((state) => state === 'cancelled').length,
  } as unknown as Job
  const document = { tasks: ['3-5', ...numbers.slice(3)].join() }
  const tables: Tables = new Map<string, Map<string, unknown>>([
    ['homeTasks', homeTasks],
    ['jobNotes', new Map([[id, { document }]])],
  ]) as Tables
  openOverview(tables, 'a.example')
  return taskMap(tables, job, fields)
}

t('each cell shows the worst state of its tasks', async () => {
  const tasks = fc.array(fc.constantFrom(...states), { minLength: 6, maxLength: 40 })
  await always(
    fc.property(tasks, fc.integer({ min: 1, max: 12 }), (all, fields) => {
      const map = mapOf(all, fields)
      const parts = Array.from({ length: Math.ceil(all.length / map.tasksEach) }, (_, at) =>
        all.slice(at * map.tasksEach, (at + 1) * map.tasksEach),
      )
      assert.ok(map.fields.length <= fields)
      assert.equal(
        map.fields.map(({ state }) => state),
        parts.map((part) => states.find((state) => part.includes(state))),
      )
    }),
  )
  assert.equal(mapOf(['done', 'done', 'failed', 'waiting', 'done', 'done'], 3).fields, [
    { tasks: '3-4', state: 'done' },
    { tasks: '5,7', state: 'failed' },
    { tasks: '9,11', state: 'done' },
  ])
})
