// Tests which of the files that a host returns reach the job's owner.

import { storeTree } from '../../../../node/staging/stored-tree.ts'
import { resultList, resultNamed, resultsPage } from '../../../../node/views/jobs/job-results.ts'
import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import type { Hash } from '../../../../protocol/base/ids.ts'
import type { Tables } from '../../../../protocol/base/tables.ts'
import type { Job } from '../../../../protocol/machine/model/home-records.ts'
import { assert, suite } from '../../../harness.ts'
import { openSite } from '../../staging/sites.ts'

const t = suite('the results of a job')

t(
  'files returned by a host are not listed unless they are declared outputs, stdout or stderr',
  async (ctx) => {
    const { store } = await openSite(ctx)
    const bytes = Buffer.from('ssh-ed25519 AAAA evil')
    const hash = sha256Hex(bytes)
    await store.put(hash, bytes)
    const file = (path: string): object => ({
      path,
      executable: 0,
      sizeBytes: bytes.length,
      chunks: [hash],
    })
    const paths = ['.profile', '.ssh/authorized_keys', 'out/a.txt', 'out/b.txt', 'stderr', 'stdout']
    const files = paths.map(file) as never
    const tree: Hash = await storeTree(store, { files, directories: [] }, 'result-x-0')
    const id = 'ab'.repeat(6)
    const task = { job: id, task: 0, state: 'done', report: { tree } }
    const document = { outputs: ['out/a*'], array: 0, tasks: '0' }
    const tables = new Map<string, Map<string, unknown>>([
      ['jobNotes', new Map([[id, { document }]])],
      ['homeTasks', new Map([[`${id}/000000000`, task]])],
    ]) as Tables
    const found = await resultList(tables, store, { id } as unknown as Job, { directories: true })
    assert.equal(
      found.map(({ path }) => path),
      ['out/a.txt', 'stderr', 'stdout'],
    )
  },
)

t('lists empty output directories separately, and finds a file by its name', async (ctx) => {
  const { store } = await openSite(ctx)
  const files = [{ path: 'out/full/a', executable: 0, sizeBytes: 0, chunks: [] }] as never
  const directories = ['out/empty', 'private']
  const tree = await storeTree(store, { files, directories }, 'result-x-0')
  const id = 'cd'.repeat(6)
  const tables = new Map<string, Map<string, unknown>>([
    ['jobNotes', new Map([[id, { document: { outputs: ['out'], array: 1, tasks: '7-8' } }]])],
    ['homeTasks', new Map([[`${id}/000000007`, { task: 7, state: 'done', report: { tree } }]])],
  ]) as Tables
  const job = { id } as unknown as Job
  const found = await resultList(tables, store, job, { directories: true })
  assert.equal(
    found.map(({ path, directory }) => [path, directory]),
    [
      ['7/out/full/a', undefined],
      ['7/out/empty', true],
    ],
  )
  assert.equal((await resultList(tables, store, job, { directories: false })).length, 1)
  assert.equal((await resultNamed(tables, store, job, '7/out/full/a'))?.path, 'out/full/a')
  for (const path of ['8/out/full/a', 'out/full/a', '7/private']) {
    assert.equal(await resultNamed(tables, store, job, path), undefined)
  }
})

t('a page of results contains whole tasks, and gives the start of the next page', async (ctx) => {
  const { store } = await openSite(ctx)
  const file = (path: string): object => ({ path, executable: 0, sizeBytes: 0, chunks: [] })
  const files = [file('stderr'), file('stdout')] as never
  const tree = await storeTree(store, { files, directories: [] }, 'result-x-0')
  const id = 'ef'.repeat(6)
  const ended = [7, 8, 10].map(
    (task) =>
      [
        `${id}/${String(task).padStart(9, '0')}`,
        { task, state: 'done', report: { tree } },
      ] as const,
  )
  const tables = new Map<string, Map<string, unknown>>([
    ['jobNotes', new Map([[id, { document: { outputs: [], array: 1, tasks: '7-99999' } }]])],
    ['homeTasks', new Map(ended)],
  ]) as Tables
  const job = { id, waiting: [[11, 99_999]], parked: [[9, 9]] } as unknown as Job
  const page = async (from: number, filesMax: number) => {
    const { files: found, ...rest } = await resultsPage(tables, store, job, { from, filesMax })
    return [found.map(({ path }) => path).join(' '), rest]
  }
  assert.equal(await page(0, 5), [
    '7/stderr 7/stdout 8/stderr 8/stdout',
    {
      nextTask: 10,
      leftOut: 0,
    },
  ])
  assert.equal(await page(10, 5), ['10/stderr 10/stdout', { leftOut: 0 }])
  assert.equal(await page(8, 1), ['8/stderr', { nextTask: 9, leftOut: 1 }])
})
