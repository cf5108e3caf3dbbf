// Tests what a job inherits from parents that have uploaded files or have a data list [PLACE-4].

import { releaseInputs, type HomeParts } from '../../../node/home/home-work.ts'
import { mergeInputs } from '../../../node/home/inherit-inputs.ts'
import { inheritedSources } from '../../../node/home/inherited-sources.ts'
import { viewOf } from '../../../node/loop/tables.ts'
import { storeGeneratedFile, withFiles } from '../../../node/staging/generated-file.ts'
import { loadTree, storeTree } from '../../../node/staging/stored-tree.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Hash, JobId } from '../../../protocol/base/ids.ts'
import { documentNow } from '../../../protocol/machine/model/current-job.ts'
import type { EventOf } from '../../../protocol/machine/model/events.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { dataListPath } from '../../../protocol/rules/jobs/data/data-list.ts'
import {
  encodeUploadList,
  inheritedListPath,
  uploadListPath,
} from '../../../protocol/rules/jobs/data/uploads.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { openSpool } from '../staging/sites.ts'

const t = suite('remote files inherited from parent jobs')
const [first, second, third, fourth] = ['1', '2', '3', '4'].map((id) => id.padStart(12, '0')) as [
  JobId,
  JobId,
  JobId,
  JobId,
]
const data = { origins: [], out_to: { url: 'https://store.example/out/', secret: 's3' } }

type Files = Readonly<Record<string, string | Uint8Array>>
type Merged = EventOf<'inputsMerged'> | EventOf<'inputsMergeFailed'>

function uploads(contents: Readonly<Record<string, string>>): Files {
  const files = Object.entries(contents).map(([path, text]) => ({
    path,
    size_bytes: text.length,
    sha256: sha256Hex(text),
  }))
  return { [uploadListPath]: encodeUploadList(files) }
}

/** Returns a home with only the records that a merge reads. */
async function openHome(ctx: Context) {
  const store = await openSpool(ctx, { bytesMax: 2 ** 28, graceMs: 0 })
  const tables = new Map<string, Map<string, unknown>>()
  const put = (table: string, key: string, value: unknown): void =>
    void tables.set(table, (tables.get(table) ?? new Map<string, unknown>()).set(key, value))
  const events: Merged[] = []
  const loop = { tables, push: (event: Merged) => events.push(event) }
  const parts = { store, loop, logger: { warn() {} } } as unknown as HomeParts
  const treeOf = async (files: Files): Promise<Hash> => {
    const stored = Object.entries(files).map(([path, content]) =>
      storeGeneratedFile(store, path, Buffer.from(content)),
    )
    return storeTree(
      store,
      withFiles({ files: [], directories: [] }, await Promise.all(stored)),
      'test',
    )
  }
  return {
    parts,
    async submit(id: JobId, fields: object, sent: Files, parent?: JobId) {
      const after = parent ? [{ kind: 'afterok', job: parent }] : []
      const common = {
        key: 'k',
        tasks: '0',
        outputs: ['**'],
        inherits: 1,
        after,
        script: '',
        args: [],
        environment: [],
      }
      put('jobs', id, { id, state: { kind: 'open' } })
      put('jobNotes', id, { document: { ...common, inputs: await treeOf(sent), ...fields } })
    },
    async finish(id: JobId, task: number, left: Files) {
      put('homeTasks', taskKey(id, task), {
        state: 'done',
        tranche: id,
        report: { tree: await treeOf(left) },
      })
    },
    async merge(job: JobId) {
      await mergeInputs(
        parts,
        { kind: 'mergeInputs', job, generation: 0, tasks: [[0, 0]] },
        ctx.signal,
      )
      const event = events.at(-1)!
      if (event.kind === 'inputsMergeFailed') throw new Error(`${event.permanent}: ${event.detail}`)
      put('inherited', job, event)
      put('homeTranches', job, { inputs: event.inputs })
      const { manifest } = await loadTree(store, event.inputs.tree)
      const sources = await inheritedSources(store, manifest)
      return {
        files: new Map(manifest.files.map(({ path, chunks }) => [path, chunks[0]])),
        sources: sources.map(({ path, url, secret }) => `${path} ${url} ${secret}`),
      }
    },
  }
}

t(
  "a job's uploaded outputs become remote inputs of its direct and indirect dependent jobs",
  async (ctx) => {
    const home = await openHome(ctx)
    await home.submit(
      first,
      { data, array: 1, tasks: '0-1', outputs: ['*.bam'] },
      { 'a b.bam': 'old' },
    )
    await home.finish(first, 0, uploads({ 'a b.bam': 'new', 'same.bam': '0', undeclared: 'x' }))
    await home.finish(first, 1, uploads({ 'same.bam': '1' }))
    await home.submit(second, {}, { 'a b.bam': 'old' }, first)
    const merged = await home.merge(second)
    assert.equal([...merged.files.keys()], [inheritedListPath])
    assert.equal(merged.sources, [
      'a b.bam https://store.example/out/0/a%20b.bam inherited',
      'same.bam https://store.example/out/0/same.bam inherited',
      'same.bam.gridnode-1 https://store.example/out/1/same.bam inherited',
    ])
    const needs = documentNow(viewOf(home.parts.loop.tables), second)?.data
    assert.equal([needs?.origins, needs?.source_bytes], [['https://store.example'], 5])

    await home.finish(second, 0, { 'same.bam': 'replaced' })
    await releaseInputs(home.parts, second)
    await home.parts.store.gc()
    await home.submit(third, {}, {}, second)
    const next = await home.merge(third)
    assert.equal(next.sources, [merged.sources[0], merged.sources[2]])
    assert.equal(next.files.get('same.bam'), sha256Hex('replaced'))
  },
)

t(
  "[INHERIT-6] a job ignores a list of remote inputs found among its parent's inputs or results",
  async (ctx) => {
    const home = await openHome(ctx)
    await home.submit(first, { data }, { [dataListPath]: 'of the parent', 'read-only': 'x' })
    await home.finish(first, 0, { [dataListPath]: 'forged', [inheritedListPath]: 'forged' })
    await home.submit(second, {}, { [dataListPath]: 'own', 'read-only': 'x' }, first)
    await home.submit(third, {}, { [inheritedListPath]: 'forged' }, first)
    assert.equal(
      [...(await home.merge(second)).files],
      [
        [dataListPath, sha256Hex('own')],
        ['read-only', sha256Hex('x')],
      ],
    )
    assert.equal((await home.merge(third)).files.size, 0)
    await home.finish(first, 0, uploads({ '../other': 'x' }))
    await home.submit(fourth, {}, {}, first)
    assert.match(
      await home.merge(fourth).then(() => '', String),
      /true: .*invalid or duplicate path/,
    )
  },
)
