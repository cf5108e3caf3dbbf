// Tests which tests a run selects: all in the full suite, and the quick ones under plain `npm
// test`, which reports what it omitted.

import { spawnSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { assert, suite, type Context } from '../harness.ts'
import { planOf } from './plan.ts'

const harness = join(import.meta.dirname, '../harness.ts')
const runner = join(import.meta.dirname, '../run.ts')
const heads = {
  'sim/walks.test.ts': '// Long walks.\n//\n// takes 80 s\n',
  'real/slurm.test.ts': '// full suite only\n// time limit: 60 s\n',
  'protocol/rules/a.test.ts': '',
  'protocol/rules/b.test.ts': '',
  'protocol/rules/long.test.ts': '// takes 9 s\n',
}

function plant(ctx: Context, files: Readonly<Record<string, string>>): string {
  const root = ctx.tmp()
  writeFileSync(join(root, 'package.json'), '{"type":"module"}')
  for (const [path, source] of Object.entries(files)) {
    const target = join(root, 'test', path)
    mkdirSync(dirname(target), { recursive: true })
    writeFileSync(target, source)
  }
  return root
}

const plans = suite('a plan')

plans('starts with the longest file, and groups small files into one process', (ctx) => {
  const { batches, leftOut } = planOf(plant(ctx, heads), [], false)
  assert.equal(leftOut, [])
  assert.equal(
    batches.map(({ name, seconds, limitSeconds }) => [name, seconds, limitSeconds]),
    [
      ['test/sim/walks.test.ts', 80, 1_800],
      ['test/protocol/rules/long.test.ts', 9, 1_800],
      ['test/protocol/rules/ (2 files)', 2, 1_800],
      ['test/real/slurm.test.ts', 1, 60],
    ],
  )
})

plans('omits full-suite files from a quick run', (ctx) => {
  const root = plant(ctx, heads)
  assert.equal(planOf(root, [], true).leftOut, ['test/real/slurm.test.ts'])
  assert.equal(
    planOf(root, ['real/'], false).batches.map(({ paths }) => paths),
    [['test/real/slurm.test.ts']],
  )
})

const runs = suite('a quick run')

runs('ends by reporting the omitted tests and how to run them', (ctx) => {
  const root = plant(ctx, {
    'a.test.ts': `import { assert, isQuick, sampled, suite } from '${harness}'
      const t = suite('s')
      t('counts', () => assert.equal(sampled([0, 1, 2, 3, 4], 2).length, isQuick ? 3 : 5))
      t.slow('walks far', () => undefined)`,
    'b.test.ts': `// full suite only
      import { suite } from '${harness}'
      suite('s')('b', () => undefined)`,
    'outside/large.ts': `import { suite } from '${harness}'
      suite('s').slow('large', () => undefined)`,
    'outside/campus/shared.ts': '',
  })
  const lines = (...args: readonly string[]): string[] => {
    const { CI: _, GRIDNODE_TEST_QUICK: __, ...env } = process.env
    return spawnSync(process.execPath, [runner, '--root', root, ...args], { encoding: 'utf8', env })
      .stdout.trimEnd()
      .split('\n')
  }
  const quick = lines()
  assert.equal(quick.at(-1), '1 passed, 0 failed')
  assert.match(quick.at(-3)!, /^left out: 1 files? and 1 tests? .*npm run test:all$/)
  assert.equal(lines('--all').at(-1), '3 passed, 0 failed')
  // Naming a file runs all of its tests.
  assert.equal(lines('a.test').at(-1), '2 passed, 0 failed')
  const outside = lines('--outside')
  assert.match(outside.join('\n'), /^ok +test\/outside\/large\.ts /m)
  assert.equal(outside.at(-1), '1 passed, 0 failed')
})
