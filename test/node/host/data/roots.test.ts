// Tests that no link or file of a job's tree or of a layer's archive redirects a mount.

import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { zstdCompressSync } from 'node:zlib'
import { openDataCache } from '../../../../node/data/cache.ts'
import { withMountPoints } from '../../../../node/host/data/mount-points.ts'
import { stageRoots } from '../../../../node/host/data/stage-roots.ts'
import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import { ancestorsOf, archivePath, type Layer } from '../../../../protocol/rules/jobs/roots.ts'
import { assert, suite, type Context } from '../../../harness.ts'
import { layerAt, withRoots } from '../../../protocol/rules/jobs/roots-sample.ts'

const t = suite("mount points in a task's directory")
const fileAt = (path: string, sizeBytes = 1) => ({
  path,
  executable: 0 as const,
  sizeBytes,
  chunks: [],
})

t('[ROOT-3] an input file or symlink at or above a mount point is removed', () => {
  const directories = ['/home/ada/run', '/home/ada/env', '/home/ada', '/lustre/ada'].map(
    (path) => `.gridnode-roots${path}`,
  )
  for (const path of new Set(
    [...directories, 'ref/a.fa'].flatMap((one) => [...ancestorsOf(one), one]),
  )) {
    for (const given of [
      { files: [fileAt(path)] },
      { files: [], links: [{ path, target: '/etc' }] },
    ]) {
      const tree = withMountPoints(
        { ...given, files: [fileAt('kept'), ...given.files], directories: [] },
        withRoots,
      )
      assert.equal([tree.files, tree.links], [[fileAt('kept'), fileAt('ref/a.fa', 0)], []], path)
      assert.equal(tree.directories.toSorted(), directories.toSorted(), path)
    }
  }
})

/** Stages the layers, whose archives all contain what `script` creates. */
async function stage(ctx: Context, script: string, layers: readonly Layer[]): Promise<string> {
  const [content, directory] = [ctx.tmp(), ctx.tmp()]
  const archive = join(directory, 'archive')
  writeFileSync(
    archive,
    zstdCompressSync(execFileSync('sh', ['-c', `${script} && tar -cf - *`], { cwd: content })),
  )
  mkdirSync(join(directory, 'cache'))
  const cache = await openDataCache({
    directory: join(directory, 'cache'),
    bytesMax: () => 2 ** 30,
    counters: { add() {} },
    logger: { warn() {} },
  })
  ctx.after(() => cache.close())
  const staging = {
    document: { roots: { ...withRoots.roots, layers } },
    data: { cache, jobsDirectory: '/srv/gridnode/jobs' },
    tranche: { id: '0'.repeat(16) },
    files: {
      local: ({ path }: { path: string }) => ({
        name: sha256Hex(path),
        fetch: () => Promise.resolve(archive),
      }),
    },
    transfers: { setUnpacking() {} },
    signal: new AbortController().signal,
  } as unknown as Parameters<typeof stageRoots>[0]
  const submitted = { files: layers.map((layer) => fileAt(archivePath(layer))), directories: [] }
  return stageRoots(staging, submitted).then(
    ({ roots = [] }) =>
      roots
        .filter(({ kind }) => kind === 'layer')
        .map(({ path }) => path)
        .join(),
    (error: unknown) => (error as Error).message,
  )
}

t(
  '[ROOT-3] an archive with a file or symlink at or above a mount point is refused',
  async (ctx) => {
    const nested = [layerAt('/opt/env'), layerAt('/opt/env/a/b')]
    assert.equal(await stage(ctx, 'mkdir -p env/a/b b', nested), '/opt/env,/opt/env/a/b')
    for (const script of [
      'mkdir -p b/a/b && ln -s b env',
      'mkdir -p env b/b && ln -s ../b env/a',
      'mkdir -p env/a b && ln -s /etc env/a/b',
      'mkdir -p env/a b && touch env/a/b',
    ]) {
      assert.match(
        await stage(ctx, script, nested),
        /the archive of .*\/opt\/env.* has no directory/,
        script,
      )
    }
    assert.match(
      await stage(ctx, 'ln -s /etc/passwd f', [layerAt('/opt/f', 'file')]),
      'has no file',
    )
  },
)
