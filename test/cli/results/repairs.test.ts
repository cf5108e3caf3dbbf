// Tests what a job gets because of the files that a task has missed.

import type { Context } from '../../../cli/base/command.ts'
import { rememberMisses, scriptKey } from '../../../cli/results/check/misses/memory.ts'
import { assert, suite, type Context as TestContext } from '../../harness.ts'
import { shareBench } from '../submit/share/share-bench.ts'

const t = suite('files added after a miss')

const large = Buffer.alloc(9 * 2 ** 20)

/** Returns the files outside the job's directory that are sent after a host has reported these. */
async function sentAfter(ctx: TestContext, missed: readonly string[]): Promise<string[]> {
  const text = '#!/bin/sh\n~/tools/train; python3 fit.py --output_dir ~/out\n'
  const layout = {
    '~/job/job.sh': text,
    '~/tools/train': '#!/bin/sh\n',
    '~/tools/thesis': large,
    '~/out/last.pt': large,
    '~/out/patients/scan': large,
  }
  const bench = await shareBench(ctx, layout, { noExport: ['~/out/patients'] })
  const { env, cwd, node } = bench.rig
  const context = { terminal: { env, cwd, nowEpochMs: Date.now }, directory: node.directory }
  rememberMisses(
    context as unknown as Context,
    scriptKey({ directory: cwd, script: bench.absolute(text) }),
    missed.map(bench.absolute).map((path) => ({ kind: 'missing', path, named: path })),
  )
  const { files } = await bench.submit('sbatch', 'job.sh')
  return files.filter((path) => !path.startsWith('~/job/'))
}

t(
  '[MISS-4] the directory of a missed file is sent without what must not leave the site',
  async (ctx) => {
    assert.equal(await sentAfter(ctx, ['~/out/patients/scan']), ['~/out/last.pt', '~/tools/train'])
  },
)

t('[MISS-5] a host cannot ask for the large files beside a program', async (ctx) => {
  assert.equal(await sentAfter(ctx, ['~/tools/thesis']), ['~/tools/train'])
})
