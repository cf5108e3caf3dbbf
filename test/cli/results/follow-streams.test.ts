// Tests when the output of running tasks is requested from their hosts.

import { readdirSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { openFollower } from '../../../cli/results/follow-streams.ts'
import { openRecords } from '../../../cli/results/records.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('following output')

t('the later tasks of an array are followed only if they last', async (ctx) => {
  const [root, job] = [ctx.tmp(), '000000000007']
  let nowMs = 0
  const terminal = { env: { HOME: ctx.tmp() }, nowEpochMs: () => nowMs, sleep } as never
  const polled = new Set<number>()
  const lines = (_: string, { query }: { query: { task: number } }) => (polled.add(query.task), [])
  const records = openRecords(terminal)
  const follower = openFollower({ terminal, client: () => ({ lines }) } as never, records)
  const streams = { out: '%a.out', error: '', join: true }
  const record = { job, number: 7, root, directory: root, dialect: 'slurm', name: 'j', streams }
  const runFor = async (ms: number, task: number, brought: readonly number[]) => {
    records.put({ ...record, brought, whole: false } as never)
    const taskRows = [{ task, state: 'running', site: 'b.example' }]
    follower.track([{ job, number: 7, user: 'ada', array: true, taskRows }] as never)
    for (const endMs = nowMs + ms; nowMs <= endMs; nowMs += 500) await follower.poll()
    return [readdirSync(root).toSorted(), [...polled]]
  }
  assert.equal(await runFor(2_000, 1, []), [['1.out'], [1]])
  assert.equal(await runFor(4_000, 2, [1]), [['1.out'], [1]])
  assert.equal(await runFor(7_000, 3, [1, 2]), [
    ['1.out', '3.out'],
    [1, 3],
  ])
})
