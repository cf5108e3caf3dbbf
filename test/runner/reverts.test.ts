// Checks that the tests which detect past faults still exist, and run early enough.

import { read } from '../docs/pages.ts'
import { assert, suite } from '../harness.ts'
import { fixes } from '../reverts/fixes.ts'
import { tierOf } from './tiers.ts'

const t = suite('the tests of past fixes')

t('each test that test/reverts/fixes.ts names exists', () => {
  assert.equal(
    fixes.filter(({ path, name }) => !read(path).includes(name)),
    [],
  )
})

t('the gate detects each fault that loses data', () => {
  assert.equal(
    fixes.filter(({ losesData, path }) => losesData && tierOf(path) === 'full'),
    [],
  )
})
