// Tests that the small-file thread reads a task's directory as the main thread does, and leaves
// everything else to it unchanged.

import { execFileSync } from 'node:child_process'
import { chmodSync, chownSync, linkSync, readdirSync, statSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { collectTree } from '../../../node/staging/collect.ts'
import { openRoot } from '../../../node/staging/confined.ts'
import { readBlocking } from '../../../node/staging/task-readers.ts'
import type { Manifest } from '../../../protocol/rules/jobs/manifest.ts'
import { parseOutputPatterns } from '../../../protocol/rules/jobs/output-patterns.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { MiB, openSite, plant, tranche } from './sites.ts'

const t = suite("reading a task's directory with blocking calls")

const patterns = assert.accepted(parseOutputPatterns(['**']))
const options = {
  owner: 'out',
  bytesMax: 64 * MiB,
  streams: true,
  attributes: true,
  seenAt: '/home/ada/work',
  outsideOf: '/home/ada/work',
  roots: {
    home: '/home/ada',
    directories: ['/home/ada'],
    hidden: [],
    layers: [],
    in_place: [],
    links: [],
  },
}
const files = {
  'a/b': 'text',
  empty: null,
  '.gridnode-roots/home/ada/result': 'in a root',
  '.gridnode/stdout': 'said\n',
  '.gridnode/outside/list': '/usr\0',
  '.gridnode/outside/files/usr': null,
  '.gridnode/outside/files/data/result': 'outside',
}

async function openTask(ctx: Context) {
  const site = await openSite(ctx)
  const directory = site.workspace.directory(tranche, 0)
  plant(directory, files)
  execFileSync('chmod', ['-R', 'u=rwX,g=rX,o=', directory])
  const spool = await openRoot(join(directory, '../..'))
  ctx.after(() => spool.close())
  const params = { ...options, task: [tranche, '0'] as const, patterns }
  const collect = () => readBlocking(spool, { name: 'collect', params, largeBytesMin: MiB })
  return { ...site, directory, collect }
}

t('collects the same tree as the main thread, with roots and writes outside them', async (ctx) => {
  const { directory, store, workspace, collect } = await openTask(ctx)
  execFileSync('mkfifo', [join(directory, 'fifo')])
  linkSync(join(directory, 'a/b'), join(directory, 'c'))
  const { chunks, ...blocking } = (await collect())!.result
  assert.equal(
    blocking.manifest.files.map(({ path }) => path),
    ['.gridnode-roots/data/result', '.gridnode-roots/home/ada/result', 'a/b', 'c', 'stdout'],
  )
  // This starts the thread.
  await workspace.isShared(directory)
  assert.equal(await workspace.collect(directory, patterns, options), blocking)
  for (const hash of chunks.keys()) assert.ok(await store.has(hash))
  const restore = (manifest: Manifest): Manifest => ({ ...manifest, directories: [] })
  const restored = await workspace.collect(directory, patterns, { ...options, restore })
  await using handle = await openRoot(directory)
  assert.equal(await collectTree(handle, patterns, { ...options, store }), blocking)
  assert.equal(await collectTree(handle, patterns, { ...options, store, restore }), restored)
})

const abandoned: Readonly<Record<string, (directory: string) => void>> = {
  'a link': (at) => symlinkSync('/etc/passwd', join(at, 'link')),
  'a large file': (at) => plant(at, { large: Buffer.alloc(MiB) }),
  'too many bytes': (at) => {
    for (const name of 'xyz') plant(at, { [name]: Buffer.alloc(MiB - 1) })
  },
  'too many entries': (at) => execFileSync('sh', ['-c', 'seq 2100 | xargs touch'], { cwd: at }),
  'a directory that must be unlocked': (at) => chmodSync(join(at, 'empty'), 0o600),
}

for (const [what, change] of Object.entries(abandoned)) {
  t(
    `leaves a tree with ${what} unchanged to the main thread, and closes its files`,
    async (ctx) => {
      const { directory, collect } = await openTask(ctx)
      change(directory)
      const state = () => [statSync(join(directory, 'empty')).mode, readdirSync('/proc/self/fd')]
      const before = state()
      assert.equal(await collect(), undefined)
      assert.equal(state(), before)
    },
  )
}

t('a directory is shared only if its group can read every entry', async (ctx) => {
  const { directory, workspace } = await openTask(ctx)
  const answers = async () => [
    await workspace.isShared(directory),
    await workspace.isShared(directory, { isShallow: true }),
  ]
  // The target is outside the directory, so its mode does not matter.
  symlinkSync(ctx.tmp(), join(directory, 'link'))
  assert.equal(await answers(), [true, true])
  for (const [path, mode, isShallowShared] of [
    ['.', 0o700, false],
    ['.gridnode', 0o740, false],
    ['a', 0o740, true],
    ['a/b', 0o600, true],
    ['a/b', 0o040, true],
    ['.gridnode/stdout', 0o600, true],
    ['.gridnode/outside/files/data', 0o700, true],
  ] as const) {
    const before = statSync(join(directory, path)).mode
    chmodSync(join(directory, path), mode)
    assert.equal(await answers(), [false, isShallowShared], path)
    chmodSync(join(directory, path), before)
  }
  assert.equal(await workspace.isShared(workspace.directory(tranche, 1)), false)
  if (process.getuid?.() !== 0) return
  chownSync(join(directory, 'a/b'), 0, 4_321)
  assert.equal(await answers(), [false, true])
})
