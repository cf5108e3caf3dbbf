// Measures container images against Apptainer, through the commands and a sandboxed site: the first
// use of a registry image, and short tasks in a cached one.

import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gridnodeAs } from '../e2e/command.ts'
import { ended, openFederation } from '../e2e/federation.ts'
import { assert } from '../harness.ts'
import { busyboxRoot, startRegistry } from '../real/data/registry.ts'
import { programPath, runProgram } from '../real/data/service.ts'
import { benchContext } from './context.ts'
import { paired, seconds, timeFigure, type Figure } from './results.ts'

const rounds = 3
const tasks = 200
const cores = 2
/** Real software with many small files. */
const payload = join(import.meta.dirname, '../../node_modules')

export async function containerFigures(): Promise<Figure[]> {
  const ctx = benchContext()
  try {
    const apptainer = programPath(ctx, 'apptainer')
    const registry = await startRegistry(ctx)
    const set = { 'data.allow': `["${registry.origin}"]`, 'scheduler.sandbox': '"bubblewrap"' }
    const federation = await openFederation(ctx, {
      sites: [{ name: 'home', cores, set }],
      set: { 'log.level': '"warn"', 'tariff.core_hour': '"1 cr"' },
    })
    const [home, folder] = [federation.site('home'), ctx.tmp()]
    writeFileSync(join(folder, 'job.sh'), '#!/bin/sh\n')
    const runJob = (...options: readonly string[]): Promise<number> =>
      seconds(async () => {
        const resources = '--memory 64MiB --walltime 1m --budget 100cr'.split(' ')
        const words = ['submit', '--json', ...resources, ...options, 'job.sh']
        const { code, out, err } = await gridnodeAs(home, words, { user: 'bench', folder })
        assert.equal(code, 0, err)
        assert.equal((await ended(home, (JSON.parse(out) as { job: string }).job)).state, 'done')
      })

    const [root, unpacked] = [busyboxRoot(ctx), join(ctx.tmp(), 'unpacked')]
    cpSync(payload, join(root, 'opt'), { recursive: true, dereference: true })
    let [url, version] = ['', 0]
    const firstUse = await paired(
      rounds,
      () => {
        // New content, so that the cache misses.
        writeFileSync(join(root, 'version'), String(++version))
        url = registry.push(root, `lab/bench:${version}`)
        return runJob('--image', url)
      },
      () => {
        if (existsSync(unpacked)) rmSync(unpacked, { recursive: true })
        const options = ['--disable-cache', '--no-https', '--sandbox', unpacked, url]
        return seconds(() => void runProgram(ctx, 'apptainer', ['-s', 'build', ...options]))
      },
    )

    const array = ['--array', `0-${tasks - 1}`]
    const inImage = (): Promise<number> => runJob(...array, '--image', url)
    const eachWithApptainer = (): Promise<number> =>
      seconds(() => {
        const command = [apptainer, '-s', 'exec', '--userns', unpacked, '/bin/sh', '-c', ':']
        execFileSync('xargs', ['-n1', `-P${cores}`, ...command], { input: '0\n'.repeat(tasks) })
      })
    return [
      timeFigure('a job with a new image (goal: 0.83)', 'apptainer build --sandbox', firstUse),
      timeFigure(
        `${tasks} short tasks in a cached image (goal: 0.67)`,
        'the same without an image',
        await paired(rounds, inImage, () => runJob(...array)),
      ),
      timeFigure(
        `${tasks} short tasks in a cached image (goal: 5)`,
        'xargs apptainer exec',
        await paired(rounds, inImage, eachWithApptainer),
      ),
    ]
  } finally {
    await ctx.end()
  }
}
