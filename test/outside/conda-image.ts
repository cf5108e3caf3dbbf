// Follows the recipe in the job reference that turns a conda environment into an image. It
// downloads packages from conda-forge. A local registry provides the base system instead of Docker Hub.

import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { blocksOf, read, section } from '../docs/pages.ts'
import { run } from '../e2e/command.ts'
import { openFederation } from '../e2e/federation.ts'
import { program } from '../e2e/site.ts'
import { assert, suite } from '../harness.ts'
import { busyboxRoot, startRegistry } from '../real/data/registry.ts'
import { dataToolsDirectory, programPath, runProgram } from '../real/data/service.ts'

const t = suite('container image from a conda recipe')

t('a program of the conda environment finds its data files in the image', async (ctx) => {
  programPath(ctx, 'micromamba')
  programPath(ctx, 'apptainer')
  const base = busyboxRoot(ctx)
  // Conda packages need the C library of the base system.
  const linked = runProgram(ctx, 'ldd', [process.execPath]).match(/\/\S+/g) ?? []
  const directory = dirname(linked.find((path) => path.endsWith('/libc.so.6'))!)
  for (const path of [...linked, join(directory, 'librt.so.1')]) {
    mkdirSync(dirname(join(base, path)), { recursive: true })
    copyFileSync(path, join(base, path))
  }
  const image = (await startRegistry(ctx)).push(base, 'base:1')
  const set = { 'scheduler.sandbox': '"bubblewrap"' }
  const [site] = (await openFederation(ctx, { sites: [{ name: 'a.example' }], set })).sites

  const cwd = ctx.tmp()
  // `file` has the path of its database compiled in, so it fails unless the prefix was relocated.
  writeFileSync(
    join(cwd, 'environment.yml'),
    'channels: [conda-forge]\ndependencies: [file, zstd, bzip2, xz, zlib]\n',
  )
  writeFileSync(join(cwd, 'job.sh'), '#!/bin/sh\ncommand -v file\nfile -b /bin/busybox\n')
  const [recipe = ''] = blocksOf(
    section(read('docs/reference/jobs/images.md'), (title) => title.includes('conda')),
  )
  const script = recipe
    .replace(/docker:\/\/\S+/, `--no-https ${image}`)
    .replace(/root (--no-https)/, '$1 root')
  const env = {
    PATH: [dirname(program), process.env['PATH'], dataToolsDirectory].join(':'),
    GRIDNODE_DIR: site!.directory,
    GRIDNODE_USER_KEY: join(cwd, 'user.key'),
    APPTAINER_CACHEDIR: join(cwd, 'cache'),
  }
  const { code, out, err } = await run('bash', ['-ec', script], { cwd, env })
  assert.equal(code, 0, out + err)
  const job = /job ([0-9a-f]{12}) submitted/.exec(out)![1]!
  const logs = await run(program, ['logs', job], { env })
  assert.match(logs.out, /^\/opt\/env\/bin\/file\nELF 64-bit/)
})
