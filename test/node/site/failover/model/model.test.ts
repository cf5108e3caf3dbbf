// Checks the fence of failover with random schedules and faults (run.ts), and that this check
// detects each bug in mutations.ts. `npm run soak` repeats the first test with new seeds.

import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { assert, suite } from '../../../../harness.ts'
import { seed } from '../../../../seed.ts'
import { openBundler } from '../../../../sim/mutants/bundle.ts'
import type { Mutant } from '../../../../sim/mutants/mutations.ts'
import { mutants } from './mutations.ts'
import { runModel } from './run.ts'

const t = suite('randomized model of failover')
const runs = 300

t(
  '[FAILOVER-1] [FAILOVER-2] [FAILOVER-3] no failover loses a commit that was confirmed or read',
  async () => {
    let [leaders, acknowledged] = [0, 0]
    for (let run = 1; run <= runs; run++) {
      const { violation, transcript, ...counts } = await runModel(seed, run)
      assert.ok(!violation, [`run ${run}: ${violation?.detail}`, ...transcript].join('\n'))
      leaders += counts.leaders
      acknowledged += counts.acknowledged
    }
    assert.ok(
      leaders > 2 * runs && acknowledged > runs,
      `${leaders} leaders, ${acknowledged} commits`,
    )
  },
)

t('the same seed always produces the same run', async () => {
  assert.equal(await runModel(seed, 1), await runModel(seed, 1))
})

for (const mutant of mutants) {
  t(`detects an injected bug: ${mutant.says}`, async (ctx) => {
    const runMutated = await loadMutated(mutant, ctx.tmp())
    const startedMs = performance.now()
    for (let run = 1; run <= runs; run++) {
      const { violation } = await runMutated(seed, run)
      if (violation?.kind !== mutant.causes) continue
      const milliseconds = Math.round(performance.now() - startedMs)
      process.stdout.write(`${mutant.name}: run ${run}, ${milliseconds} ms: ${violation.detail}\n`)
      return
    }
    assert.ok(false, `none of ${runs} runs ends with ${mutant.causes}`)
  })
}

async function loadMutated(mutant: Mutant, directory: string): Promise<typeof runModel> {
  const bundler = await openBundler(directory, join(import.meta.dirname, 'run.ts'))
  try {
    const { href } = pathToFileURL(await bundler.bundle(mutant))
    return ((await import(href)) as { runModel: typeof runModel }).runModel
  } finally {
    await bundler.close()
  }
}
