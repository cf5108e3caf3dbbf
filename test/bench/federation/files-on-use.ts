// Measures jobs that open files which no scan finds, on a line with 100 ms, against the same jobs with
// all files sent before the start. Also measures a job beside 50 GB against one in an empty directory.

import { mkdirSync, readFileSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { place, run } from '../../e2e/batch-place.ts'
import type { Site } from '../../e2e/site.ts'
import { assert, type Context } from '../../harness.ts'
import { randomBytes } from '../../seed.ts'
import { openLine } from '../../wan/line.ts'
import { seconds, timeFigure, type Figure } from '../results.ts'
import { openSites } from './sites.ts'

const rounds = Number(process.env['GRIDNODE_BENCH_ROUNDS'] ?? 3)
const fileBytes = 2_000
const reader = `import os, sys
folder = bytes.fromhex('64617461').decode()
print(sum(len(open(f'{folder}/{n}.bin', 'rb').read()) for n in range(int(sys.argv[1]))))
`

export async function figures(ctx: Context, program: string): Promise<Figure[]> {
  const line = await openLine(ctx, { roundTripMs: 100, megabitsPerSecond: 1_000, loss: 0 })
  const [home] = (await openSites(ctx, program, [
    { name: 'home.example', at: line.ends[0] },
    { name: 'host.example', at: line.ends[1] },
  ])) as [Site, Site]
  const folder = ctx.tmp()
  mkdirSync(join(folder, 'home'))
  let places = 0
  const timed = ({ opened = 0, options = '', unreadGigabytes = 0 }): Promise<number> => {
    const here = place(folder, `job${places++}`, { node: home.directory, flavour: 'slurm' })
    const at = (path: string): string => join(here.directory, path)
    mkdirSync(at('data'))
    writeFileSync(at('read.py'), reader)
    for (let n = 0; n < opened; n++) writeFileSync(at(`data/${n}.bin`), randomBytes(fileBytes))
    for (let n = 0; n < unreadGigabytes; n++) {
      writeFileSync(at(`old${n}.dat`), randomBytes(fileBytes))
      truncateSync(at(`old${n}.dat`), 1e9)
    }
    const env = {
      ...here.env,
      GRIDNODE_BATCH_OPTIONS: `--walltime=10m --memory=256MiB --sites=remote ${options}`,
    }
    return seconds(async () => {
      run({ ...here, env }, ['sbatch', '-W', '-o', 'out', '--wrap', `python3 read.py ${opened}`])
      assert.equal(readFileSync(at('out'), 'utf8'), `${opened * fileBytes}\n`)
    })
  }
  // The first job of Python indexes its library.
  await timed({})
  const measured: Figure[] = []
  for (const [name, peerName, ours, peer] of [
    ['3 files on use', 'sent before', { opened: 3 }, { opened: 3, options: '--share data' }],
    [
      '10,000 files on use',
      'sent before',
      { opened: 10_000 },
      { opened: 10_000, options: '--share data' },
    ],
    ['a job beside 50 GB', 'an empty directory', { unreadGigabytes: 50 }, {}],
  ] as const) {
    const pairs = []
    for (let round = 0; round < rounds; round++)
      pairs.push({ ours: await timed(ours), peer: await timed(peer) })
    measured.push(timeFigure(`${name}, 100 ms`, peerName, pairs))
  }
  return measured
}
