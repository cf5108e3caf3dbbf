// Checks which files of this tree each command runs, and which packages they need.

import { join } from 'node:path'
import { assert, suite } from '../harness.ts'
import { optionalPackages, packagesFor } from './packages.ts'
import { planOf } from './plan.ts'
import { optionsOf, select } from './selection.ts'
import { areaOf, areas, tierOf } from './tiers.ts'

const root = join(import.meta.dirname, '../..')
const files = select(optionsOf(['--all']))
const paths = files.map(({ path }) => path)

const t = suite('the tiers of this tree')

t('the longest prefix decides, and the gate runs a new directory', () => {
  assert.equal(
    ['e2e/walk', 'e2e/walker', 'protocol/a', 'new/a'].map((name) => tierOf(`test/${name}.test.ts`)),
    ['quick', 'full', 'quick', 'gate'],
  )
})

t('the gate has the essential files', () => {
  const gate = select(optionsOf(['--gate'])).map(({ path }) => path)
  const smoke = ['overflow', 'differential', 'access', 'demo', 'released-data']
  const essential = [
    'tidy',
    'e2e/walk',
    'sim/sim',
    'node/api/access',
    ...smoke.map((name) => `smoke/${name}`),
  ]
  assert.equal(
    essential.filter((name) => !gate.includes(`test/${name}.test.ts`)),
    [],
  )
})

t('every listed directory has tests', () => {
  const prefixes = areas.flatMap((area) => area.prefixes)
  assert.equal(
    prefixes.filter((one) => !paths.some((path) => path.startsWith(`test/${one}`))),
    [],
  )
})

t('the files of a process have one budget', () => {
  const mixed = planOf(root, files).filter((one) =>
    one.paths.some((path) => areaOf(path) !== one.area),
  )
  assert.equal(
    mixed.map(({ name }) => name),
    [],
  )
})

t('the full suite needs every optional package, and a file only those that it uses', () => {
  assert.equal(packagesFor(root, paths), optionalPackages)
  assert.equal(packagesFor(root, ['test/protocol/base/units.test.ts']), [])
  assert.ok(packagesFor(root, ['test/real/htcondor-driver.test.ts']).includes('htcondor'))
})
