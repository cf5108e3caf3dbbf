// Tests the numbers of jobs and array tasks: their assignment, and which job a user's word means.

import { resolveJob } from '../../../../node/api/request-target.ts'
import { jobWithNumber } from '../../../../node/views/jobs/archived-jobs.ts'
import { decimalOf, jobNumberMax } from '../../../../protocol/base/decimal-id.ts'
import { endWork } from '../../../../protocol/machine/federation/restore.ts'
import {
  blockScope,
  blockScopesNear,
} from '../../../../protocol/machine/home/archive/job-numbers.ts'
import type { Job } from '../../../../protocol/machine/model/home-records.ts'
import type { JobDocument } from '../../../../protocol/rules/jobs/job.ts'
import { assert, suite } from '../../../harness.ts'
import * as pair from '../../../protocol/machine/pair.ts'
import { jobWith } from '../../../sim/actors/users.ts'

const t = suite('job numbers')
const array = { tasks: '1-2,900000000', array: 1 } as const

function scene() {
  const [world, home, host] = pair.federation(2, [
    { finishedJobsResident: 0, keepResultsSeconds: 60 },
  ]) as [pair.World, pair.Site, pair.Site]
  let serial = 0
  const submit = (change: Partial<JobDocument> = {}, number?: number): Job => {
    const nonce = (++serial).toString(16).padStart(32, '0')
    const job = jobWith({ sites: [host.name], nonce, ...change })
    pair.pass(world, 1)
    const event = { kind: 'jobSubmitted', request: 'r', job, ...(number && { number }) } as const
    // A repeated submission takes no further number.
    for (let times = 0; times < 2; times++) pair.dispatch(world, home, event)
    pair.carry(world)
    return pair.view(home).get('jobs', job.id)!
  }
  const meaning = async (word: string | number, use: 'read' | 'change' | 'locate' = 'read') => {
    const found = await resolveJob(home.tables, String(word), () => true, use)
    return found.ok ? found.value?.id : found.refusal.reason
  }
  return { world, home, host, submit, meaning }
}

const numbersOf = ({ number, firstTaskNumber }: Pick<Job, 'number' | 'firstTaskNumber'>) => [
  number,
  firstTaskNumber,
]

t('[JOB-19] jobs and tasks get consecutive numbers, which the host receives', () => {
  const { host, submit } = scene()
  const jobs = [submit(array), submit(), submit({}, 7), submit(array, 8), submit()]
  assert.equal(jobs.map(numbersOf), [
    [100_000_001, 100_000_002],
    [100_000_005, undefined],
    [7, undefined],
    [8, 100_000_006],
    [100_000_009, undefined],
  ])
  assert.equal(numbersOf(pair.hostTranches(host)[0]!), [100_000_001, 100_000_002])
})

t('[JOB-19] the counter wraps before a block would pass 2^31', () => {
  const { home, submit } = scene()
  submit()
  home.tables.get('offerSequence')!.set('nextJob', jobNumberMax - 3)
  assert.equal(numbersOf(submit(array)), [jobNumberMax - 3, jobNumberMax - 2])
  assert.equal(submit().number, 100_000_001)
})

t('[JOB-19] a restore skips more numbers the older the backup is', () => {
  const { world, home, submit } = scene()
  submit()
  const view = pair.view(home)
  const usedEpochMs = view.get('offerSequence', 'jobEpochMs')!
  assert.ok(usedEpochMs <= world.nowMs)
  endWork(view, { now: usedEpochMs + 86_400_000, keepResultsMs: 1 })
  assert.equal(view.get('offerSequence', 'nextJob'), 100_000_002 + 1_000_000 + 864_000)
})

t('[JOB-20] a number finds the newest job, resident or archived, until it is purged', async () => {
  const { world, home, host, submit } = scene()
  const [first, older, newer] = [submit(array), submit({}, 7), submit({}, 7)]
  const found = () =>
    Promise.all(
      [7, 100_000_001, 100_000_002, 100_000_004, 100_000_005].map(
        async (number) => (await jobWithNumber(home.tables, number))?.id,
      ),
    )
  const expected = [newer.id, first.id, first.id, first.id, undefined]
  assert.equal(await found(), expected)
  for (let round = 0; round < 5; round++) {
    pair.runOpen(world, host)
    pair.takeAll(world, home)
    pair.pass(world, 2_000)
  }
  assert.equal(
    [first, older, newer].map(({ id }) => pair.view(home).get('archivedJobs', id) !== undefined),
    [true, true, true],
  )
  assert.equal(await found(), expected)
  pair.pass(world, 120_000)
  assert.equal(pair.view(home).get('archivedTables', 'jobLookups'), undefined)
})

t('every member of a block leads to its index entry', () => {
  for (const total of [1, 2, 3, 64, 1_000, 65_537, 100_000]) {
    for (const first of [100_000_002, 2 ** 27 - 1, 2 ** 27, 2 ** 27 + 1, 2 ** 31 - total]) {
      const scope = blockScope({ firstTaskNumber: first, total } as Job)!
      for (const offset of [0, 1, total >> 1, total - 2, total - 1]) {
        if (offset < 0 || offset >= total) continue
        assert.ok(blockScopesNear(first + offset).includes(scope), `${first}+${offset}/${total}`)
      }
    }
  }
})

t('[JOB-20] a word never selects one of two jobs, and a task never its array', async () => {
  const { submit, meaning } = scene()
  const tasks = submit(array)
  let other = submit()
  while (!/^[1-9][0-9]{3}/.test(other.id)) other = submit()
  const word = other.id.slice(0, 4)
  assert.equal(await meaning(word), other.id)
  const numbered = submit({}, Number(word))
  assert.equal(await meaning(word), 'ambiguous')
  assert.equal(await meaning(numbered.id), numbered.id)
  assert.equal(await meaning(word, 'locate'), other.id)
  assert.equal(await meaning(100_000_001, 'locate'), undefined)
  assert.equal(await meaning(100_000_001, 'change'), tasks.id)
  assert.equal(await meaning(100_000_002), tasks.id)
  assert.equal(await meaning(100_000_002, 'change'), 'malformed')
})

t('[JOB-20] a short decimal id finds a stored job without a number', async () => {
  const { home, submit, meaning } = scene()
  const { number: _, ...job } = submit()
  const id = '00007654abcd'
  home.tables.get('jobs')!.set(id, { ...job, id })
  assert.equal(await meaning(decimalOf(id)), id)
})
