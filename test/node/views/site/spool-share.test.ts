// Tests each user's share of the space for results.

import { openOverview } from '../../../../node/views/jobs/overview.ts'
import {
  resultShareOf,
  whyResultsFillShare,
  withinShare,
} from '../../../../node/views/site/spool-share.ts'
import type { JobId } from '../../../../protocol/base/ids.ts'
import type { Tables } from '../../../../protocol/base/tables.ts'
import { taskKey } from '../../../../protocol/machine/model/tables.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('per-user share of result storage')

/** Each user has an archived job with these results, and a task with 10 bytes that is returning. */
function site(stored: Readonly<Record<string, number>>, bytes: number) {
  const tables: Tables = new Map(
    ['jobs', 'homeTasks', 'archivedOwners'].map((name) => [name, new Map()]),
  )
  for (const [user, resultBytes] of Object.entries(stored)) {
    const task = { job: user, task: 0, state: 'returning', report: { tree: 'a', tree_bytes: 10 } }
    tables.get('jobs')!.set(user, { id: user, user, state: { kind: 'ended' } })
    tables.get('homeTasks')!.set(taskKey(user as JobId, 0), task)
    tables.get('archivedOwners')!.set(user, { user, resultBytes })
  }
  openOverview(tables, 'a.example')
  const spool = { bytes, bytesMax: 1_000, chunks: 1, corrupt: 0 }
  return {
    share: (user: string) => resultShareOf(tables, spool, user),
    refusal: (user: string) => whyResultsFillShare(tables, spool, user),
    why: (user: string, transfer = async (): Promise<void> => {}) =>
      withinShare(tables, spool, { job: user as JobId, bytes: 10 }, transfer),
  }
}

t(
  "[SHARE-2] a result is deferred if its user's storage share is full, but other users' results are not",
  async () => {
    const { share, why } = site({ ada: 880, bob: 20, eve: 0 }, 900)
    assert.equal(share('ada'), { resultBytes: 880, resultBytesMax: 882 })
    assert.match(
      (await why('ada'))!,
      /^the results of ada take 880 B of a share of 882 B; .* 'gridnode job purge'$/,
    )
    assert.equal([await why('bob'), await why('eve')], [undefined, undefined])
  },
)

t('[ARCHIVE-6] a user whose results nearly fill their share cannot submit', () => {
  const { refusal } = site({ ada: 850, bob: 20 }, 870)
  assert.match(refusal('ada')!, 'take 850 B of a share of 882 B')
  assert.equal([refusal('bob'), site({ ada: 700 }, 700).refusal('ada')], [undefined, undefined])
})

t("[SHARE-2] identical result files count once toward a user's share", async () => {
  const { share, why } = site({ ada: 100_000 }, 600)
  assert.equal([share('ada').resultBytes, await why('ada')], [600, undefined])
})

t("[SHARE-2] results that are still being transferred count toward a user's share", async () => {
  const { why } = site({ ada: 885 }, 885)
  let during: string | undefined
  assert.equal(await why('ada', async () => void (during = await why('ada'))), undefined)
  assert.match(during!, 'take 895 B')
  assert.equal(await why('ada'), undefined)
})
