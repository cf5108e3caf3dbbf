// Checks that the tiers of this tree fit their budgets and have their essential files, and tests the
// selection on invented costs.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, suite } from '../harness.ts'
import type { Measurement } from './costs.ts'
import { readTestFiles, testFileOf, type TestFile } from './files.ts'
import { optionalPackages, packagesFor } from './packages.ts'
import { budgets, cpuSecondsOf, gateTier, quickTier, type Stages } from './tiers.ts'

const root = join(import.meta.dirname, '../..')
const files = readTestFiles(root)
const nameOf = ({ path }: TestFile): string => path.slice('test/'.length, -'.test.ts'.length)
const namesOf = (stages: Stages): string[][] =>
  stages.map((stage) => stage.map(({ file }) => nameOf(file)))

const tree = suite('the tiers of this tree')

tree('fit their budgets', () => {
  for (const [name, tier] of [
    ['quick', quickTier],
    ['gate', gateTier],
  ] as const) {
    const seconds = Math.ceil(cpuSecondsOf(tier(files).flat()))
    assert.ok(
      seconds <= budgets[name].limit,
      `the ${name} tier needs ${seconds} CPU seconds, and its budget is ${budgets[name].limit}; ` +
        "sample the cases of expensive files, or mark files with '// tier: full' (see --list)",
    )
  }
})

tree('the gate includes the quick tier and the essential files', () => {
  const gate = new Set(namesOf(gateTier(files)).flat())
  const essential = [
    'tidy',
    'sim/sim',
    'real/slurm-driver',
    'node/api/access',
    'e2e/remote/access',
    'released/check',
    'differential/files',
    'differential/daemons',
    ...namesOf(quickTier(files)).flat(),
  ]
  assert.equal(
    essential.filter((name) => !gate.has(name)),
    [],
  )
})

tree('no file has a directive that the runner ignores', () => {
  const ignored = /^\/\/ (takes \d+ s|full suite only)$/m
  const found = files.filter(({ path }) => ignored.test(readFileSync(join(root, path), 'utf8')))
  assert.equal(found.map(nameOf), [], "use '// tier: full' and --record; see test/README.md")
})

tree('the full suite needs every optional package, and a file only those that it uses', () => {
  assert.equal(
    packagesFor(
      root,
      files.map(({ path }) => path),
    ),
    optionalPackages,
  )
  assert.equal(packagesFor(root, ['test/protocol/base/units.test.ts']), [])
  assert.ok(packagesFor(root, ['test/real/htcondor-accounts.test.ts']).includes('htcondor'))
})

const t = suite('the selection of a tier')

function measured(
  name: string,
  cpu: number,
  change: Partial<Measurement> = {},
  head = '',
): TestFile {
  const path = `test/${name}.test.ts`
  const { digest } = testFileOf(path, 'code')
  const full = { cpu, elapsed: cpu, outcome: 'passed', digest, ...change } as const
  return testFileOf(path, `${head}code`, { full })
}

t('the gate adds failed files, then changed ones, cheapest first, as long as they fit', () => {
  const stages = gateTier([
    measured('node/small', 1),
    measured('node/large', 15),
    measured('e2e/required', budgets.gate.target - 200, {}, '// tier: gate\n'),
    measured('e2e/passed', 1),
    measured('node/new-comment', 1, {}, '// A new comment.\n// tier: full\n'),
    measured('e2e/changed-large', 60, { digest: 'other' }),
    measured('e2e/changed', 20, { digest: 'other' }),
    measured('e2e/failed', 100, { outcome: 'failed' }),
    testFileOf('test/e2e/new.test.ts', ''),
    testFileOf('test/node/new.test.ts', ''),
  ])
  assert.equal(namesOf(stages), [
    ['node/small', 'node/new'],
    ['e2e/required', 'e2e/failed', 'e2e/changed', 'e2e/new', 'node/large'],
  ])
  assert.equal(
    stages[1]!.map(({ size }) => size),
    ['sampled', 'full', 'full', 'full', 'sampled'],
  )
})

t('the gate keeps its required files even if they exceed the budget', () => {
  const required = measured('e2e/huge', budgets.gate.limit + 1, {}, '// tier: gate\n')
  assert.equal(namesOf(gateTier([required, measured('a/b', 1)])), [['a/b'], ['e2e/huge']])
})

t('the quick tier has a file of every directory before a second one of any', () => {
  const many = Array.from({ length: 1_000 }, (_, at) => measured(`cheap/${at}`, 1))
  const stages = quickTier([...many, measured('costly/one', 9), measured('e2e/walk', 30)])
  assert.equal(namesOf(stages)[0]!.slice(0, 3), ['e2e/walk', 'cheap/0', 'costly/one'])
  assert.equal(cpuSecondsOf(stages.flat()), budgets.quick.target)
})

t('an unknown tier is an error', () => {
  assert.throws(() => testFileOf('test/a.test.ts', '// tier: nightly\n'), /got 'nightly'/)
})
