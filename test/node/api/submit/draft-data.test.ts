// The daemon resolves the URLs and data sets of a console draft, under its address guard [DATA-7].

import {
  resolveDraftData,
  treeWithData,
  type EarlierData,
} from '../../../../node/api/submit/draft-data.ts'
import { dataOptionsOf } from '../../../../node/api/submit/job-draft.ts'
import { sourceLookups } from '../../../../node/data/lookups.ts'
import { ok } from '../../../../protocol/base/outcome.ts'
import { assert, suite, type Context } from '../../../harness.ts'
import { startRange, startScriptedServer } from '../../data/scripted-server.ts'

const t = suite('remote inputs in the submit form')
const context = {
  user: 'ada',
  key: '98'.repeat(32),
  site: {},
  home: { site: 'a.example', scheduler: 'slurm' },
  node: undefined,
  after: ok([]),
}

function optionsOf(directives: string, ...inputs: readonly string[]) {
  const options = inputs.map((value) => ({ name: 'in', value }))
  return dataOptionsOf(
    { script: `#!/bin/sh\n${directives && `#GRID ${directives}`}\n`, options },
    context,
  )
}

/** The site allows `server`, but not `other`. */
async function openSite(ctx: Context) {
  const file = { etag: '"1"' }
  const other = await startScriptedServer(ctx, (_, response) => response.end())
  const server = await startScriptedServer(ctx, (request, response) =>
    request.url === '/moved'
      ? response.writeHead(302, { location: `${other.origin}/a` }).end()
      : response.end(startRange(request, response, Buffer.from('content'), file)),
  )
  const lookups = sourceLookups(() => ({ from: [server.origin], never: [] }))
  return { file, server, other, lookups }
}

t(
  "input URLs are pinned by size and ETag, and a URL's query string is stored as a secret",
  async (ctx) => {
    const { server, lookups } = await openSite(ctx)
    const options = optionsOf('--in data:genomes/hg38', `${server.origin}/a%20b.csv?key=k`)
    const data = await resolveDraftData(lookups('ada'), options, undefined)
    assert.ok(data.ok && data.value)
    const [secret] = data.value.secrets
    assert.equal(secret, {
      kind: 'query',
      name: secret!.name,
      origin: server.origin,
      query: 'key=k',
    })
    const url = `${server.origin}/.gridnode-${secret!.name.slice(-32)}/../a%20b.csv`
    assert.equal(data.value.list.entries, [
      { kind: 'dataset', path: 'hg38', name: 'genomes', subpath: 'hg38' },
      { kind: 'source', path: 'a b.csv', url, size_bytes: 7, etag: '"1"', secret: secret!.name },
    ])
    await resolveDraftData(lookups('ada'), options, undefined)
    assert.equal(server.requests.length, 1, 'the result is cached')

    const tree = treeWithData({ files: [], directories: [] }, data.value)
    assert.equal(tree.ok && [tree.value.key.origins, tree.value.key.datasets], [
      [server.origin],
      ['genomes'],
    ])
    const clash = treeWithData({ files: [], directories: ['hg38'] }, data.value)
    assert.match(clash.ok ? '' : clash.refusal.detail, "two inputs have the name 'hg38'")
  },
)

t(
  "the daemon contacts only allowed servers, and rejects inputs that need a user's files or credentials",
  async (ctx) => {
    const { server, other, lookups } = await openSite(ctx)
    const errorOf = async (directives: string): Promise<string> => {
      const data = await resolveDraftData(lookups('ada'), optionsOf(directives), undefined)
      return data.ok ? '' : data.refusal.text
    }
    const image = `docker://${new URL(other.origin).host}/lab/tiny:1`
    for (const one of [
      `--in ${other.origin}/a`,
      `--in ${server.origin}/moved`,
      `--image ${image}`,
    ]) {
      assert.match(await errorOf(one), /does not allow this address.*data\.allow/)
    }
    const personal = [
      `--in ${server.origin}/a,token=HOME`,
      '--in s3://b/k',
      '--image a.sif',
      "--each '*'",
    ]
    for (const one of personal) assert.match(await errorOf(one), "with 'gridnode submit'")
    assert.equal([other.connections(), server.requests.length], [0, 1])
    // Comparing checksums of single bytes would reveal a file.
    assert.equal(await errorOf(`--in ${server.origin}/a,bytes=0-0,sha256=${'0'.repeat(64)}`), '')
  },
)

t(
  "a resubmission reuses the earlier job's inputs, and pins the new ETag of a changed file",
  async (ctx) => {
    const { file, server, other, lookups } = await openSite(ctx)
    const source = (path: string, origin: string) =>
      ({ kind: 'source', path, url: `${origin}/${path}`, size_bytes: 7, etag: '"1"' }) as const
    const entries = [
      source('a', server.origin),
      source('b', other.origin),
      { kind: 'local', path: 'c', task: 0 } as const,
    ]
    const declared = optionsOf("--each '*' --image a.sif")
    const earlier: EarlierData = {
      list: { entries, each: ['c'], image: { kind: 'file', format: 'sif', offset: 0 } },
      image: { name: 'a.sif', archs: [], sizeBytes: 1 },
      origins: [server.origin, other.origin],
      declared,
    }
    file.etag = '"2"'
    const data = await resolveDraftData(lookups('ada'), declared, earlier)
    assert.ok(data.ok && data.value)
    const { list, image, origins, notes } = data.value
    assert.equal(list, {
      ...earlier.list,
      entries: [{ ...entries[0]!, etag: '"2"' }, ...entries.slice(1)],
    })
    assert.equal([image, origins], [earlier.image, earlier.origins])
    assert.match(notes.join(), '/a has changed since the earlier job')
  },
)

t("one user's slow URL lookups leave capacity for other users", async (ctx) => {
  const { server, lookups } = await openSite(ctx)
  const pin = (user: string, name: number) => lookups(user).pin({ url: `${server.origin}/${name}` })
  const greedy = Array.from({ length: 120 }, (_, name) => pin('eve', name))
  const others = Array.from({ length: 32 }, (_, name) => pin('ada', name))
  const found = async (all: typeof greedy) => (await Promise.all(all)).filter(({ ok }) => ok).length
  assert.equal([await found(greedy), await found(others)], [64, 32])
})
