// Tests that a host with an earlier version of a layer fetches only its changes, and gets exactly the
// files of the submission. The real packer and the real staging are joined by a map of chunks.

import { execFileSync } from 'node:child_process'
import { mkdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Context as Command } from '../../../../cli/base/command.ts'
import type { JobShare } from '../../../../cli/submit/plan/job-share.ts'
import { sendLayers, type SentLayers } from '../../../../cli/submit/plan/send-layers.ts'
import { openInspection } from '../../../../cli/submit/secrets/inspect-files.ts'
import { listLayer } from '../../../../cli/submit/share/list-layer.ts'
import type { PathRules } from '../../../../cli/submit/share/path-rules.ts'
import { emptySelection } from '../../../../cli/submit/share/select-files.ts'
import { openDataCache } from '../../../../node/data/cache.ts'
import { stageRoots } from '../../../../node/host/data/stage-roots.ts'
import { contentIdOf, localCacheName } from '../../../../protocol/rules/jobs/data/cache-name.ts'
import type { ManifestFile } from '../../../../protocol/rules/jobs/manifest.ts'
import { assert, suite, type Context } from '../../../harness.ts'
import { withRoots } from '../../../protocol/rules/jobs/roots-sample.ts'
import { randomBytes } from '../../../seed.ts'

const t = suite('changed layers')
const [kibibyte, mebibyte] = [2 ** 10, 2 ** 20]
const rules: PathRules = {
  home: '/home/ada',
  isIgnored: () => false,
  isResult: () => false,
  isEarlyDirectory: () => false,
  privacyOf: () => undefined,
  inspect: (root) => openInspection(root, { env: {}, nowEpochMs: () => 0 }, []),
  namesOf: (path) => [path],
  isDeclared: () => false,
}

/** Lists what a task can see of each entry. A host normalizes the other bits of a mode. */
function contents(directory: string): string {
  const script =
    "find . -printf '%p %y %l\\n' -type f -printf '%p %T@\\n' -perm -100 -print | sort; " +
    'find . -type f -exec sha256sum {} + | sort'
  return execFileSync('sh', ['-c', script], { cwd: directory, encoding: 'utf8' })
}

/** @param aheadMs how much older than they are the files appear to the packer */
function openUser(ctx: Context, aheadMs: number) {
  const path = join(ctx.tmp(), 'env')
  mkdirSync(join(path, 'lib/a/deep'), { recursive: true })
  mkdirSync(join(path, 'lib/b'))
  for (const name of ['lib/a/x.py', 'lib/a/deep/y.py', 'lib/b/z.py', 'tool'])
    writeFileSync(join(path, name), name)
  writeFileSync(join(path, 'lib/large.bin'), randomBytes(2 * mebibyte))
  const chunks = new Map<string, Buffer>()
  const hooks: { onUpload?: () => void } = {}
  const call = async (_: string, args: { hash?: string; body: Buffer & { hashes: string[] } }) => {
    if (!args.hash) return { missing: args.body.hashes.filter((hash) => !chunks.has(hash)) }
    chunks.set(args.hash, args.body)
    return hooks.onUpload?.()
  }
  const context = {
    terminal: { env: { HOME: ctx.tmp() }, sleep, nowEpochMs: () => Date.now() + aheadMs },
    client: () => ({ call }),
  } as unknown as Command
  const line = { show() {}, transfer() {}, print() {}, clear() {} }
  const request = { path, label: '', isSoftware: true, omitted: [], nested: [], bytesMax: Infinity }
  return {
    path,
    chunks,
    hooks,
    edit: (script: string) => execFileSync('sh', ['-ec', script], { cwd: path }),
    submit() {
      const draft = { software: { programs: [] }, selection: emptySelection() }
      const layers = [listLayer(request, rules)]
      const planned = { layers, roots: withRoots.roots, options: {}, draft }
      return sendLayers(context, planned as unknown as JobShare, line)
    },
  }
}

async function openHost(ctx: Context, chunks: ReadonlyMap<string, Buffer>) {
  const cache = await openDataCache({
    directory: join(ctx.tmp(), 'cache'),
    bytesMax: () => 2 ** 30,
    counters: { add() {} },
    logger: { warn() {} },
  })
  ctx.after(() => cache.close())
  const { signal } = new AbortController()
  return async ({ roots, archives }: SentLayers, key = 'ada') => {
    let bytes = 0
    const local = (file: ManifestFile) => {
      const name = localCacheName(contentIdOf(file), key)
      const fill = (path: string): Promise<void> => {
        bytes += file.sizeBytes
        return writeFile(path, Buffer.concat(file.chunks.map((hash) => chunks.get(hash)!)))
      }
      const request = { name, sizeBytes: file.sizeBytes, fill, signal }
      return { name, fetch: async () => (await cache.acquire(request)).path }
    }
    const staging = {
      document: { key, roots: { ...roots, in_place: [] } },
      data: { cache, jobsDirectory: '/srv/gridnode/jobs' },
      tranche: { id: '0'.repeat(16) },
      files: { local },
      transfers: { setUnpacking() {} },
      signal,
    } as unknown as Parameters<typeof stageRoots>[0]
    const mounts = await stageRoots(staging, { files: archives, directories: [] })
    return { bytes, path: mounts.roots!.find(({ kind }) => kind === 'layer')!.source }
  }
}

const edits = [
  'echo new >lib/a_new.py; echo new >lib/größe; ln lib/a_new.py hard',
  'cp -p tool ../old; printf TOOL >tool; touch -r ../old tool; chmod +x lib/b/z.py',
  'rm lib/a/x.py hard',
  'rm -r lib/a; ln -s b lib/a',
  'rm lib/a tool; mkdir -p lib/a/deep tool; echo 1 >tool/in; mv lib/b lib/c; echo 2 >lib/b',
  'rm -r tool; echo back >lib/a/x.py',
]

for (const [age, aheadMs] of [
  ['old', 60_000],
  ['just written', -60_000],
] as const) {
  t(`[ROOT-6] a host fetches only the changes of a layer whose files are ${age}`, async (ctx) => {
    const user = openUser(ctx, aheadMs)
    const [host, rare] = [await openHost(ctx, user.chunks), await openHost(ctx, user.chunks)]
    let job = await user.submit()
    const [first, original] = [await host(job), contents(user.path)]
    await rare(job)
    assert.ok(first.bytes > 2 * mebibyte)
    const inodeOf = (root: string): number => statSync(join(root, 'lib/large.bin')).ino
    for (const edit of edits) {
      user.edit(edit)
      const { bytes, path } = await host((job = await user.submit()))
      assert.equal(contents(path), contents(user.path), edit)
      assert.ok(bytes > 0 && bytes < 4 * kibibyte, `${edit}: ${bytes} bytes`)
      assert.equal(inodeOf(path), inodeOf(first.path))
    }
    assert.equal(contents(first.path), original)
    const skipped = await rare(job)
    assert.equal(
      [contents(skipped.path), skipped.bytes < 4 * kibibyte],
      [contents(user.path), true],
    )
  })
}

t("[ROOT-6] another owner's version, or one that has lost files, is not a base", async (ctx) => {
  const user = openUser(ctx, 60_000)
  const host = await openHost(ctx, user.chunks)
  const first = await host(await user.submit())
  user.edit('echo new >new.py')
  const job = await user.submit()
  const other = await host(job, 'bob')
  for (const name of ['../../.sentinel', 'tool']) rmSync(join(first.path, name))
  for (const { bytes, path } of [other, await host(job)])
    assert.equal([contents(path), bytes > 2 * mebibyte], [contents(user.path), true])
})

t('[ROOT-6] a layer that changes while it is packed has no changes in its job', async (ctx) => {
  const user = openUser(ctx, 60_000)
  const host = await openHost(ctx, user.chunks)
  await host(await user.submit())
  user.edit('echo new >new.py')
  user.hooks.onUpload = () => void user.edit('echo later >>tool')
  assert.equal((await user.submit()).archives.length, 1)
  delete user.hooks.onUpload
  const { bytes, path } = await host(await user.submit())
  assert.equal([contents(path), bytes < 4 * kibibyte], [contents(user.path), true])
})
