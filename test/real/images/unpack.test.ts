// Unpacks real layers, SquashFS files and SIF files into a real cache [IMAGE-2].

import {
  chmodSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { gzipSync, zstdCompressSync } from 'node:zlib'
import { openDataCache } from '../../../node/data/cache.ts'
import { probeImages } from '../../../node/data/image-support.ts'
import { prepareImage, type ImageFile, type ImageRequest } from '../../../node/data/image.ts'
import { DataError } from '../../../node/data/interface.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { busyboxRoot } from '../data/registry.ts'
import { programPath, runProgram } from '../data/service.ts'

const t = suite('unpacking container images')
const mib = 2 ** 20
const oci = 'application/vnd.oci.image.layer.v1.tar'
const docker = 'application/vnd.docker.image.rootfs.diff.tar.gzip'

async function openRig(ctx: Context, bytesMax = 1024 * mib) {
  const cache = await openDataCache({
    directory: join(ctx.tmp(), 'cache'),
    bytesMax: () => bytesMax,
    counters: { add() {} },
    logger: { warn() {} },
  })
  ctx.after(() => cache.close())
  let fetches = 0
  const file = (bytes: Uint8Array): ImageFile => ({
    name: sha256Hex(bytes),
    sizeBytes: bytes.length,
    async fetch() {
      fetches++
      const path = join(ctx.tmp(), 'blob')
      writeFileSync(path, bytes)
      return path
    },
  })
  const prepare = (input: ImageRequest['input'], job: Partial<ImageRequest['job']> = {}) =>
    prepareImage({
      cache,
      runtime: 'bubblewrap',
      job: { script: '#!/bin/sh\n', hasPreface: true, ...job },
      input,
      signal: ctx.signal,
    })
  return {
    cache,
    file,
    prepare,
    fetches: () => fetches,
    failure: (...args: Parameters<typeof prepare>) =>
      prepare(...args).then(
        () => 'no error',
        (error: unknown) =>
          error instanceof DataError ? `${error.code}: ${error.message}` : String(error),
      ),
    layers(...parts: readonly (readonly [root: string, mediaType: string])[]) {
      const tars = parts.map(([root]) => {
        runProgram(ctx, 'tar', ['-C', root, '-cf', `${root}.tar`, '.'])
        return readFileSync(`${root}.tar`)
      })
      const config = {
        os: 'linux',
        architecture: process.arch === 'x64' ? 'amd64' : process.arch,
        config: { Env: ['PATH=/bin', 'A=b=c', 'not a name=1'] },
        rootfs: { type: 'layers', diff_ids: tars.map((tar) => `sha256:${sha256Hex(tar)}`) },
      }
      const layers = parts.map(([, mediaType], at) => {
        const pack = mediaType.endsWith('zstd') ? zstdCompressSync : gzipSync
        return { ...file(mediaType === oci ? tars[at]! : pack(tars[at]!)), mediaType }
      })
      return {
        kind: 'registry',
        config: file(Buffer.from(JSON.stringify(config))),
        layers,
      } as const
    },
    squashed(root: string, offset = 0, more: readonly string[] = []) {
      runProgram(ctx, 'mksquashfs', [root, `${root}.sqsh`, '-all-root', '-quiet', ...more])
      const bytes = Buffer.concat([Buffer.alloc(offset), readFileSync(`${root}.sqsh`)])
      return { kind: 'file', file: file(bytes), offset } as const
    },
  }
}

function layer(ctx: Context, files: Readonly<Record<string, string>>): string {
  const root = join(ctx.tmp(), 'layer')
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), text)
  }
  return root
}

t('applies Docker, OCI and zstd layers in order, and unpacks each image only once', async (ctx) => {
  const rig = await openRig(ctx)
  const input = rig.layers(
    [busyboxRoot(ctx, { removed: '', changed: '1' }), docker],
    [layer(ctx, { '.wh.removed': '', changed: '2' }), `${oci}+zstd`],
    [layer(ctx, { added: '3' }), oci],
  )
  const [image, shared] = await Promise.all([rig.prepare(input), rig.prepare(input)])
  const read = (name: string): string => readFileSync(join(image.root, name), 'utf8')
  assert.equal(
    [read('changed'), read('added'), existsSync(`${image.root}/removed`)],
    ['2', '3', false],
  )
  assert.equal(image.environment, { PATH: '/bin', A: 'b=c' })
  assert.equal([shared, await rig.prepare(input), rig.fetches()], [image, image, 4])
})

t('clears setuid bits, makes all files readable, and does not follow links', async (ctx) => {
  const rig = await openRig(ctx)
  const [root, outside] = [
    busyboxRoot(ctx, { setuid: '', 'closed/file': '', 'etc/keep': '' }),
    ctx.tmp(),
  ]
  chmodSync(join(root, 'setuid'), 0o6777)
  chmodSync(join(root, 'closed/file'), 0o600)
  chmodSync(join(root, 'closed'), 0o700)
  for (const path of ['gridnode', 'tmp', 'link']) symlinkSync(outside, join(root, path))
  symlinkSync(join(outside, 'hosts'), join(root, 'etc/hosts'))
  const device = ['-p', 'device c 666 0 0 1 3']
  for (const input of [rig.squashed(root, 4_096, device), rig.layers([root, `${oci}+gzip`])]) {
    const image = await rig.prepare(input)
    const paths = ['setuid', 'closed', 'closed/file', 'gridnode/task', 'tmp', 'etc/hosts']
    const modes = paths.map((path) => lstatSync(join(image.root, path)).mode.toString(8))
    assert.equal(modes, ['100755', '40755', '100644', '40755', '40755', '100644'])
    assert.equal(existsSync(join(image.root, 'device')), false)
  }
  assert.equal([readdirSync(outside), statSync(outside).mode & 0o777], [[], 0o700])
})

t('an unpacked image may exceed its estimated size, but not the cache size', async (ctx) => {
  const root = busyboxRoot(ctx, { zeros: '' })
  truncateSync(join(root, 'zeros'), 40 * mib)
  const [large, small] = [await openRig(ctx), await openRig(ctx, 30 * mib)]
  const input = large.layers([root, docker])
  assert.equal(statSync(join((await large.prepare(input)).root, 'zeros')).size, 40 * mib)
  assert.match(await small.failure(input), /^cache_full/)
  assert.match(await small.failure(small.layers([root, `${oci}+zstd`])), /^cache_full/)
  assert.equal(small.cache.usage().bytes, 0)
})

t(
  'reports an error for an image that lacks required programs, is corrupt or is unsupported',
  async (ctx) => {
    const rig = await openRig(ctx)
    const path = busyboxRoot(ctx)
    symlinkSync('/usr/bin/perl', join(path, 'bin/perl'))
    for (const program of ['/bin/bash', '/bin/perl']) {
      assert.equal(
        await rig.failure({ kind: 'dataset', path }, { script: `#! ${program} -e\n` }),
        `bad_image: the image has no ${program}, which the first line of the script requires`,
      )
    }
    const bare = layer(ctx, { 'bin/sh': '' })
    chmodSync(join(bare, 'bin/sh'), 0o755)
    assert.match(await rig.failure({ kind: 'dataset', path: bare }), 'the image has no awk, cat')
    const garbage = rig.file(Buffer.from('Bootstrap: docker\n'))
    assert.match(
      await rig.failure({ kind: 'file', file: garbage, offset: 0 }),
      /^bad_image.*unsquashfs/,
    )
    const input = rig.layers([bare, docker])
    for (const [mediaType, reason] of [
      [docker, 'umoci'],
      [`${oci}+zstd`, 'corrupt'],
      ['text/plain', 'not supported'],
    ] as const) {
      const layers = [{ ...garbage, mediaType }]
      assert.match(await rig.failure({ ...input, layers }), new RegExp(`^bad_image.*${reason}`))
    }
  },
)

t(
  'the image support check names missing tools, and Apptainer unpacks images without umoci',
  async (ctx) => {
    const site = { images: 'auto', isEmbedded: false, hasBubblewrap: true } as const
    assert.equal(await probeImages(site), { runtime: 'bubblewrap' })
    assert.match(
      JSON.stringify(await probeImages({ ...site, hasBubblewrap: false })),
      'scheduler.bubblewrap',
    )
    const rig = await openRig(ctx)
    const input = rig.layers([busyboxRoot(ctx, { own: '' }), docker])
    const [bin, path] = [ctx.tmp(), process.env['PATH']]
    for (const name of ['apptainer', 'bwrap', 'unsquashfs', 'sh', 'chmod', 'du', 'rm']) {
      symlinkSync(programPath(ctx, name), join(bin, name))
    }
    process.env['PATH'] = bin
    ctx.after(() => (process.env['PATH'] = path))
    assert.match(JSON.stringify(await probeImages(site)), 'install umoci')
    assert.equal(await probeImages({ ...site, images: 'apptainer' }), { runtime: 'apptainer' })
    assert.ok(existsSync(join((await rig.prepare(input)).root, 'own')))
  },
)
