// Tests that collecting thousands of results of one task in parts produces the same tree as the
// general path.

import { mkdirSync, readdirSync, readlinkSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { collectParts } from '../../../node/staging/collect-parts.ts'
import { collectTree } from '../../../node/staging/collect.ts'
import { openRoot } from '../../../node/staging/confined.ts'
import { openSmallFiles, type SmallFiles } from '../../../node/staging/small-files-thread.ts'
import { parseOutputPatterns } from '../../../protocol/rules/jobs/output-patterns.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { MiB, openSite, plant, tranche } from './sites.ts'

const t = suite('collecting task outputs in batches')

async function openTask(ctx: Context) {
  const { store } = await openSite(ctx)
  const spool = ctx.tmp()
  const root = await openRoot(spool)
  const lost: unknown[] = []
  const small = openSmallFiles(root, (cause) => lost.push(cause))
  store.useSmallChunkWorker(small)
  ctx.after(async () => {
    await small.close()
    await root.close()
    assert.equal(lost, [])
  })
  const directory = join(spool, tranche, '0')
  mkdirSync(directory, { recursive: true })
  const handle = await openRoot(directory)
  ctx.after(() => handle.close())
  const options = { store, owner: 'out', bytesMax: 64 * MiB }
  const both = async (patterns: readonly string[], by: SmallFiles = small) => ({
    parts: await collectParts(by, { ...options, tranche, task: 0, patterns, directory: handle }),
    thorough: await collectTree(handle, assert.accepted(parseOutputPatterns(patterns)), {
      ...options,
      streams: true,
    }),
  })
  return { small, directory, both, store, spool }
}

t('produces the same file tree as unbatched collection, including large files', async (ctx) => {
  const { small, directory, both, store } = await openTask(ctx)
  const files: Record<string, string | null> = {
    '.gridnode/stdout': 'x'.repeat(100_000),
    '.gridnode/stderr': '',
    'none/empty': null,
    'large.bin': 'y'.repeat(5 * MiB),
    'other/z': 'not wanted',
  }
  for (let at = 0; at < 1_500; at++) files[`out/${at % 7}/${at}.txt`] = at % 5 === 0 ? '' : `${at}`
  plant(directory, files)
  let parts = 0
  const counted = {
    ...small,
    part: (request: Parameters<SmallFiles['part']>[0]) => {
      parts += request.isOver ? 0 : 1
      return small.part(request)
    },
  }
  const { parts: collected, thorough } = await both(['out/', 'none/', '*.bin', 'absent'], counted)
  assert.equal(collected, thorough)
  assert.equal(collected?.manifest.files.length, 1_503)
  assert.equal(collected?.missing, ['absent'])
  assert.equal(parts, 3)
  for (const { chunks } of collected!.manifest.files) {
    for (const hash of chunks) assert.ok(await store.has(hash))
  }
})

t(
  'a directory with a symbolic link falls back to unbatched collection, and leaks no file descriptor',
  async (ctx) => {
    const { directory, both, spool } = await openTask(ctx)
    plant(directory, { a: '1', 'b/c': '2', '.gridnode/stdout': '' })
    symlinkSync('../a', join(directory, 'b', 'link'))
    const { parts, thorough } = await both(['**'])
    assert.equal(parts, undefined)
    assert.equal(thorough.manifest.files.length, 4)
    const open = readdirSync('/proc/self/fd').flatMap((fd) => {
      try {
        return [readlinkSync(`/proc/self/fd/${fd}`)]
      } catch {
        return []
      }
    })
    // The test's own handles: the spool and the task's directory.
    assert.equal(open.filter((path) => path.startsWith(spool)).toSorted(), [spool, directory])
  },
)
