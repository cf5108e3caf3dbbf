// Tests the requests that the copy-back sends for the tasks of an array.

import { buffer } from 'node:stream/consumers'
import type { Context } from '../../../cli/base/command.ts'
import { failure, messageOf } from '../../../cli/base/failure.ts'
import { openCommits, openTrees } from '../../../cli/results/batched-requests.ts'
import { resultBytes } from '../../../cli/results/download-results.ts'
import { assert, eventually, suite } from '../../harness.ts'

const t = suite('[COMMIT-5] the requests of a copy-back')
const tasks = Array.from({ length: 100 }, (_, at) => at)

type Args = { query: { tasks: number[] }; body: { tasks?: number[]; checked?: { task: number } } }

/** A response has at most 60 trees, and task 3 has no results. */
function daemon(state: 'up' | 'down') {
  const [routes, committed] = [[] as string[], [] as number[]]
  const treeOf = (task: number) => ({ files: [{ path: 'f', sizeBytes: 1, digest: `d${task}` }] })
  const call = async (route: string, { query, body }: Args) => {
    const name = route.split('/').at(-1)!
    routes.push(name)
    if (state === 'down') throw failure('busy', 'down')
    if (name === 'tree') throw failure('not_found', '')
    if (body) return { hasEnded: committed.push(...body.tasks!) === 100 }
    const first = query.tasks.slice(0, 60)
    return {
      tasks: first.map((task) => ({ task, ...(task !== 3 && { tree: treeOf(task) }) })),
      contents: Object.fromEntries(first.map((task) => [`d${task}`, btoa(String(task % 10))])),
    }
  }
  const clock = { ms: 0 }
  const context = { client: () => ({ call }), terminal: { nowEpochMs: () => clock.ms } }
  return { routes, committed, clock, context: context as unknown as Context }
}

t('the tasks that are ready share their requests, also for small files', async () => {
  const { context, routes, committed } = daemon('up')
  const [treeOf, commits] = [openTrees(context, 'job', tasks), openCommits(context, 'job')]
  for (const task of tasks) {
    const file = (await treeOf(task))?.files[0]
    const text = file && String(await buffer(resultBytes({ context, job: 'job', task }, file)))
    assert.equal(text, task === 3 ? undefined : String(task % 10))
  }
  for (const task of tasks) commits.add(task)
  await commits.flush()
  assert.equal([routes, committed], [['trees', 'tree', 'trees', 'commits', 'commits'], tasks])
  assert.ok(commits.hasEnded())
})

t('a tree that has waited for a slow task is fetched again, with few others', async () => {
  const { context, routes, clock } = daemon('up')
  const treeOf = openTrees(context, 'job', [0, 1, 2, 4])
  await treeOf(0)
  clock.ms += 60_000
  for (const task of [1, 2]) await treeOf(task)
  assert.equal(routes, ['trees', 'trees'])
  await treeOf(4)
  assert.equal(routes.length, 3)
})

t('a commit is reported while the next task is copied, and a failure is not lost', async () => {
  const { context, routes } = daemon('down')
  const commits = openCommits(context, 'job')
  commits.add(1)
  await eventually(() => routes.length > 0)
  assert.equal(await commits.flush().catch(messageOf), 'down')
})
