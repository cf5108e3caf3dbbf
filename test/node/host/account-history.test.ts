// The history of pool accounts and scheduler jobs, in a real database.

import { join } from 'node:path'
import { addRecords, pruneHistory, searchHistory } from '../../../node/host/accounts/history.ts'
import { openStore } from '../../../node/store/level.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('history of pool account assignments')

t(
  '[ACCOUNT-7] finds the user by account and time or by job, within the retention period',
  async (ctx) => {
    const store = await openStore(join(ctx.tmp(), 'db'))
    ctx.after(() => store.close())
    const of = (user: string, epochMs: number) => ({
      home: 'a.example' as SiteName,
      user,
      account: 'g1',
      epochMs,
    })
    await addRecords(store, 'assignment', [of('ada', 100), of('bob', 200), of('cy', 300)])
    await addRecords(store, 'job', [
      { ...of('ada', 110), localId: '7', job: 'aa' },
      { ...of('ada', 120), localId: '7', job: 'aa' },
      { ...of('bob', 210), localId: '8', job: 'bb' },
      // The scheduler has reused the ID.
      { ...of('cy', 310), localId: '7', job: 'cc' },
    ])
    await addRecords(store, 'stray', [{ ...of('bob', 220), localId: '9' }])
    const found = async (name: string, at?: number): Promise<string> => {
      const { assignments, jobs } = await searchHistory(store, name, at)
      return [
        ...assignments.map(({ user }) => user),
        ...jobs.map((one) => `${one.localId}:${one.user}`),
      ].join(' ')
    }
    assert.equal(await found('g1', 99), '')
    assert.equal(await found('g1', 199), 'ada 7:ada')
    assert.equal(await found('g1', 200), 'bob')
    assert.equal(await found('g1', 299), 'bob 8:bob 9:bob')
    assert.equal(await found('7'), '7:ada 7:cy')
    for (const name of ['8_3', '8.3', '8[3].server', 'bb']) assert.equal(await found(name), '8:bob')
    assert.equal(await found('cy@a.example'), 'cy 7:cy')
    await pruneHistory(store, 215)
    assert.equal(await found('g1'), 'bob cy 9:bob 7:cy')
    await pruneHistory(store, 1_000)
    assert.equal(await found('g1'), 'cy')
  },
)
