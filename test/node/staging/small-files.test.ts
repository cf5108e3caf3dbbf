// Tests the worker thread for job directories with a few small files. Its results equal those of
// the general path, and it leaves large and special files to that path untouched.

import { execFileSync } from 'node:child_process'
import {
  chmodSync,
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { collectTree } from '../../../node/staging/collect.ts'
import { openRoot } from '../../../node/staging/confined.ts'
import { openSmallFiles } from '../../../node/staging/small-files-thread.ts'
import {
  collectedEntries,
  collectSmall,
  placeSmall,
  removeSmall,
  type SmallFile,
} from '../../../node/staging/small-files.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { parseOutputPatterns } from '../../../protocol/rules/jobs/output-patterns.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { MiB, openSite, plant, tranche } from './sites.ts'

const t = suite('worker thread for staging small files')

function spoolIn(ctx: Context): { root: { fd: number }; spool: string } {
  const spool = ctx.tmp()
  const fd = openSync(spool, 'r')
  ctx.after(() => closeSync(fd))
  return { root: { fd }, spool }
}

const text = (path: string, content: string, mode = 0o644): SmallFile => ({
  path,
  bytes: Buffer.from(content),
  mode,
})
const streams = { '.gridnode/stdout': 'said\n', '.gridnode/stderr': '' }

t('collects the same output tree as the main thread', async (ctx) => {
  const { store } = await openSite(ctx)
  const { root, spool } = spoolIn(ctx)
  const trees: Readonly<Record<string, string | null>>[] = [
    {},
    { a: 'x', 'b/c': 'y', 'b/d/e': '', 'b/none': null },
    { stdout: 'own', stderr: 'own' },
    { 'run.sh': '#!/bin/sh', 'a b/ü 名 😀': 'text', '.hidden': '1' },
  ]
  const wanted = [[], ['**'], ['b/'], ['b/*', 'missing', 'a'], ['stdout'], ['run.*', '.hidden']]
  let task = 0
  for (const tree of trees) {
    for (const patterns of wanted) {
      const directory = join(spool, tranche, String(task))
      plant(directory, { ...tree, ...streams })
      if ('run.sh' in tree) chmodSync(join(directory, 'run.sh'), 0o755)
      const quick = collectSmall(root, { tranche, task: task++, patterns, bytesMax: MiB })
      await using handle = await openRoot(directory)
      const thorough = await collectTree(handle, assert.accepted(parseOutputPatterns(patterns)), {
        store,
        owner: 'out',
        bytesMax: MiB,
        streams: true,
      })
      // Only the general path reports a file that has the name of a stream.
      if (thorough.problems.length > 0) {
        assert.equal([quick, thorough.problems[0]!.reason], [undefined, 'stream_name'])
        continue
      }
      const { treeHash, manifest, missing } = quick!
      assert.equal({ treeHash, manifest, missing, problems: [], problemCount: 0 }, thorough)
      for (const hash of quick!.chunks.keys()) assert.ok(await store.has(hash))
    }
  }
})

t(
  'declines a directory with large or special files, so that the main thread collects it',
  (ctx) => {
    const { root, spool } = spoolIn(ctx)
    const planted: ((directory: string) => void)[] = [
      (at) => symlinkSync('/etc/passwd', join(at, 'link')),
      (at) => execFileSync('mkfifo', [join(at, 'fifo')]),
      (at) => writeFileSync(Buffer.concat([Buffer.from(`${at}/`), Buffer.from([0xff])]), 'x'),
      (at) => writeFileSync(join(at, 'large'), Buffer.alloc(MiB)),
      (at) => writeFileSync(join(at, 'more than it may leave'), Buffer.alloc(5_000)),
      (at) =>
        plant(
          at,
          Object.fromEntries(
            Array.from({ length: collectedEntries + 1 }, (_, index) => [`f${index}`, '']),
          ),
        ),
    ]
    for (const [task, change] of planted.entries()) {
      const directory = join(spool, tranche, String(task))
      plant(directory, streams)
      change(directory)
      const request = { tranche, task, patterns: ['**'], bytesMax: 4_096 }
      assert.equal(collectSmall(root, request), undefined, change.toString())
    }
    plant(join(spool, tranche, '90'), {})
    mkdirSync(join(spool, tranche, '90'))
    symlinkSync(join(spool, tranche, '0/.gridnode'), join(spool, tranche, '90/.gridnode'))
    plant(join(spool, tranche, '91'), { '.gridnode/stderr': '' })
    symlinkSync('/etc/passwd', join(spool, tranche, '91/.gridnode/stdout'))
    for (const task of [90, 91, 92]) {
      assert.equal(collectSmall(root, { tranche, task, patterns: [], bytesMax: MiB }), undefined)
    }
  },
)

t("populates only task directories that do not exist yet, each with that task's files", (ctx) => {
  const { root, spool } = spoolIn(ctx)
  plant(join(spool, tranche, '1'), { before: 'somebody' })
  const files = [text('in/data', 'shared'), text('.gridnode/script', '#!/bin/sh\n', 0o700)]
  const tasks = [0, 1, 2].map((task) => ({ task, files: [text('.gridnode/start', `${task}`)] }))
  const request = { tranche, tasks, files, directories: ['in/empty'], freeBytesMin: 0 }
  assert.equal(placeSmall(root, request), [1])
  assert.equal(readdirSync(join(spool, tranche, '1')), ['before'])
  const directory = join(spool, tranche, '2')
  assert.equal(readFileSync(join(directory, 'in/data'), 'utf8'), 'shared')
  assert.equal(readFileSync(join(directory, '.gridnode/start'), 'utf8'), '2')
  assert.equal(statSync(join(directory, '.gridnode/script')).mode & 0o777, 0o700)
  assert.ok(statSync(join(directory, 'in/empty')).isDirectory())
  const later = { ...request, tranche: 'fedcba9876543210' }
  assert.equal(placeSmall(root, { ...later, freeBytesMin: 2 ** 60 }), [0, 1, 2])
  assert.equal(existsSync(join(spool, later.tranche)), false)
  symlinkSync(ctx.tmp(), join(spool, later.tranche))
  assert.equal(placeSmall(root, later), [0, 1, 2], 'a link is not followed')
})

t("makes the job's account the owner of every file and directory", (ctx) => {
  if (process.getuid?.() !== 0) return ctx.skip('only root gives files away')
  const { root, spool } = spoolIn(ctx)
  const tasks = [{ task: 0, files: [] }]
  const left = placeSmall(root, {
    tranche,
    tasks,
    files: [text('a/b/c', 'x')],
    directories: ['.gridnode/tmp'],
    freeBytesMin: 0,
    account: { uid: 4_242, gid: 4_243 },
  })
  assert.equal(left, [])
  const directory = join(spool, tranche, '0')
  for (const path of ['', 'a', 'a/b', 'a/b/c', '.gridnode', '.gridnode/tmp']) {
    const { uid, gid } = statSync(join(directory, path))
    assert.equal([uid, gid], [4_242, 4_243], path)
  }
  assert.equal(statSync(directory).mode & 0o777, 0o700)
  assert.equal(statSync(join(spool, tranche)).uid, 0)
})

t('removes small directories, and never follows a link', (ctx) => {
  const { root, spool } = spoolIn(ctx)
  const outside = ctx.tmp()
  plant(outside, { victim: 'untouched' })
  plant(join(spool, tranche, '0'), { 'a/b': 'x', ...streams })
  symlinkSync(outside, join(spool, tranche, '0/a/link'))
  symlinkSync(outside, join(spool, tranche, '1'))
  plant(
    join(spool, tranche, '2'),
    Object.fromEntries(
      Array.from({ length: collectedEntries + 1 }, (_, index) => [`f${index}`, '']),
    ),
  )
  assert.equal(removeSmall(root, { tranche, tasks: [0, 1, 2] }), [1, 2])
  assert.equal(readdirSync(join(spool, tranche)).toSorted(), ['1', '2'])
  assert.equal(readFileSync(join(outside, 'victim'), 'utf8'), 'untouched')
})

t('every request to the worker thread completes, even if the thread has exited', async (ctx) => {
  const { root, spool } = spoolIn(ctx)
  const lost: unknown[] = []
  const small = openSmallFiles(root, (cause) => lost.push(cause))
  ctx.after(() => small.close())
  const place = (task: number): Promise<readonly number[]> =>
    small.place({
      tranche,
      tasks: [{ task, files: [] }],
      files: [text('a', 'x')],
      directories: [],
      freeBytesMin: 0,
    })
  assert.equal(await Promise.all([0, 1, 2].map(place)), [[], [], []])
  assert.equal(readFileSync(join(spool, tranche, '2/a'), 'utf8'), 'x')
  const last = [place(3), small.remove(tranche, [0])]
  await small.close()
  assert.equal(await Promise.all(last), [[3], [0]])
  assert.equal(await small.collect({ tranche, task: 0, patterns: [], bytesMax: 1 }), undefined)
  assert.equal(lost, [])
})

t(
  'a few chunk reads do not start the worker thread, but reads use it once it is running',
  async (ctx) => {
    const { root, spool } = spoolIn(ctx)
    const small = openSmallFiles(root, (cause) => assert.equal(cause, undefined))
    ctx.after(() => small.close())
    writeFileSync(join(spool, 'chunk'), 'x')
    const read = () => small.read({ path: join(spool, 'chunk'), hash: sha256Hex('x') })
    const left = Array.from({ length: 199 }, () => undefined)
    assert.equal(await Promise.all(left.map(read)), left)
    await small.remove(tranche, [0])
    assert.equal((await read())?.length, 1)
  },
)

t("reports the thread's exit once, and then leaves all work to the main thread", async (ctx) => {
  const lost: unknown[] = []
  const small = openSmallFiles(spoolIn(ctx).root, (cause) => lost.push(cause))
  ctx.after(() => small.close())
  const broken = { tranche, task: 0, patterns: null as never, bytesMax: 1 }
  assert.equal(await small.collect(broken), undefined)
  assert.equal(await small.remove(tranche, [4]), [4])
  await small.close()
  assert.equal(lost.length, 1)
})
