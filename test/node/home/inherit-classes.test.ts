// Tests offered and private files in the results of a job and in the inputs of its dependents.

import { displacedInputs } from '../../../node/home/displaced-inputs.ts'
import { fetchResult, type HomeParts } from '../../../node/home/home-work.ts'
import { mergeInputs } from '../../../node/home/inherit-inputs.ts'
import { get } from '../../../node/loop/tables.ts'
import { loadTree, storedContent, storeTree } from '../../../node/staging/stored-tree.ts'
import { resultList, resultNamed } from '../../../node/views/jobs/job-results.ts'
import { listingOf, treeFile } from '../../../node/views/jobs/result-tree.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Hash, JobId } from '../../../protocol/base/ids.ts'
import type { EventOf } from '../../../protocol/machine/model/events.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { openSpool, wireTo } from '../staging/sites.ts'
import { checked, offered, storeEntries, withheld, type Entries } from './classed-trees.ts'

const t = suite('the classes of inherited files')
const [first, second, third] = ['1', '2', '3'].map((id) => id.padStart(12, '0')) as [
  JobId,
  JobId,
  JobId,
]
const at = (seconds: number) => ({ modifiedEpochUs: seconds * 1e6 })

/** Returns a home with only the records that a merge reads. */
async function openHome(ctx: Context) {
  const store = await openSpool(ctx)
  const tables = new Map<string, Map<string, unknown>>()
  const put = (table: string, key: string, value: unknown): void =>
    void tables.getOrInsert(table, new Map()).set(key, value)
  const events: { readonly kind: string }[] = []
  const loop = { tables, push: (event: { kind: string }) => events.push(event) }
  const parts = { site: 'a', store, loop, logger: { warn() {} } } as unknown as HomeParts
  const submit = async (id: JobId, sent: Entries, fields: object = checked): Promise<void> => {
    const parent = { [second]: first, [third]: second }[id]
    const after = parent ? [{ kind: 'afterok', job: parent }] : []
    const common = { key: 'k', tasks: '0', outputs: ['**'], inherits: 1, after, seen_at: '/p' }
    const text = { script: '', args: [], environment: [] }
    const inputs = await storeEntries(store, sent)
    put('jobs', id, { id, submittedEpochMs: 0, state: { kind: 'open' } })
    put('jobNotes', id, { document: { ...common, ...text, inputs, ...fields } })
  }
  const report = (job: JobId, tree: Hash, task = 0): void =>
    put('homeTasks', taskKey(job, task), {
      job,
      task,
      state: 'done',
      tranche: job,
      report: { tree },
    })
  return {
    store,
    tables,
    parts,
    events,
    submit,
    report,
    finish: async (job: JobId, left: Entries, task = 0) =>
      report(job, await storeEntries(store, left), task),
    /** Returns the class and content of each input of a dependent job. */
    async inherit(job: JobId, sent: Entries, fields?: object) {
      await submit(job, sent, fields)
      await mergeInputs(parts, { kind: 'mergeInputs', job, generation: 0, tasks: [] }, ctx.signal)
      const event = events.at(-1) as EventOf<'inputsMerged'>
      put('inherited', job, event)
      put('homeTranches', job, { inputs: event.inputs })
      const { files } = (await loadTree(store, event.inputs.tree)).manifest
      const shown = files.map(async ({ path, chunks, offeredBy, withheldBytes }) => {
        const marks = [
          offeredBy && `offered ${offeredBy}`,
          withheldBytes && `private ${withheldBytes}`,
        ]
        const content = await storedContent(store, chunks)
        return [path, `${marks.filter(Boolean).join() || 'named'}: ${content.toString()}`] as const
      })
      return Object.fromEntries(await Promise.all(shown))
    },
  }
}

t('[SUPPLY-6] a checked job is offered what it inherits and does not name', async (ctx) => {
  const home = await openHome(ctx)
  const sent = { notes: offered('n'), key: withheld('key'), a: offered('a'), b: ['b'] } as const
  const left = { ...sent, a: ['a2'], b: ['b2'], out: ['o'] } as const
  await home.submit(first, sent)
  await home.finish(first, left)
  assert.equal(await home.inherit(second, sent), {
    a: 'offered 1: a2',
    b: 'named: b2',
    key: 'private 3: ',
    notes: 'offered 1: n',
    out: 'offered 2: o',
  })
  await home.finish(second, { ...left, a: offered('a2'), out: offered('o', { offeredBy: 2 }) })
  const passedOn = { a: 'named: a2', b: 'offered 1: b2', out: 'offered 1: o' }
  assert.equal(await home.inherit(third, { a: ['a'] }), passedOn)
})

t('[SUPPLY-6] a file whose time a parent has changed keeps its class', async (ctx) => {
  const home = await openHome(ctx)
  await home.submit(first, { a: ['a', at(1)], b: offered('b', at(1)), key: withheld('k', at(1)) })
  await home.finish(first, { a: ['a', at(2)], b: offered('b', at(2)), key: withheld('k', at(2)) })
  const own = { a: offered('a', at(1)), b: ['b', at(1)], key: ['', at(1)] } as const
  assert.equal(await home.inherit(second, own), {
    a: 'offered 1: a',
    b: 'named: b',
    key: 'named: ',
  })
})

t(
  '[SUPPLY-6] a result replaces a file that is private in either job, unless that is newer',
  async (ctx) => {
    const home = await openHome(ctx)
    const old = ['old', at(1)] as const
    const hidden = withheld(...old)
    await home.submit(first, { a: old, b: hidden, c: hidden, edited: old })
    const result = ['new', at(2)] as const
    await home.finish(first, { a: result, b: result, c: ['', at(2)], edited: result })
    const own = { a: hidden, b: old, c: hidden, edited: withheld('later', at(3)) }
    assert.equal(await home.inherit(second, own), {
      a: 'offered 1: new',
      b: 'named: new',
      c: 'named: ',
      edited: 'private 5: ',
      'edited.gridnode-1': 'offered 1: new',
    })
  },
)

t('[SUPPLY-6] a private file is neither downloaded nor restored as an empty one', async (ctx) => {
  const { store, tables, ...home } = await openHome(ctx)
  await home.submit(first, { key: withheld('k'), replaced: withheld('r'), notes: offered('n') })
  await home.finish(first, { key: withheld('k'), replaced: ['new'], notes: offered('n') })
  const [job, task] = [get(tables, 'jobs', first)!, get(tables, 'homeTasks', taskKey(first, 0))!]
  const listed = await resultList(tables, store, job, { directories: false })
  assert.equal(
    listed.map(({ path }) => path),
    ['notes', 'replaced'],
  )
  assert.equal(await resultNamed(tables, store, job, 'key'), undefined)
  const source = { tables, chunks: store }
  assert.equal((await treeFile(source, first, { task: 0, path: 'key' })).ok, false)
  const [key] = listingOf((await loadTree(store, task.report!.tree as Hash)).manifest).files
  assert.equal([key![0], key![1], key![4]], ['key', 'withheld', 1])
  assert.equal(await displacedInputs(source, task, task.report!.tree as Hash), [])
})

t('[SUPPLY-6] a result may list an offered file that its host never had', async (ctx) => {
  const [home, host] = [await openHome(ctx), await openSpool(ctx)]
  await home.submit(first, { notes: offered('notes') })
  const { manifest } = await loadTree(host, await storeEntries(host, { out: ['out'] }))
  const notes = { path: 'notes', executable: 0, sizeBytes: 5, offeredBy: 1 } as const
  const files = [{ ...notes, chunks: [sha256Hex('notes')] }, ...manifest.files]
  const tree = await storeTree(host, { files, directories: [] }, 'out')
  home.report(first, tree)
  const wire = wireTo(host)
  const network = {
    prepare() {},
    fetch: (_: string, ...rest: [string, AbortSignal]) => wire.fetch(...rest, 0),
  }
  const openProgress = () => ({ update() {}, [Symbol.dispose]() {} })
  const parts = { ...home.parts, network, openProgress } as unknown as HomeParts
  await fetchResult(parts, { job: first, task: 0, host: 'b', tree } as never, ctx.signal)
  assert.equal(
    [home.events.at(-1)?.kind, await host.has(sha256Hex('notes'))],
    ['resultTaken', false],
  )
})
