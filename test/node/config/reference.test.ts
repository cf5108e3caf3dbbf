// Tests the help on config keys.

import { configHelp, configKeys } from '../../../node/config/reference.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('config help')

t('only the full help shows advanced keys', () => {
  const [short, full] = [configHelp(), configHelp(true)]
  const advanced = configKeys().flatMap((key) => (key.advanced ? [`\n  ${key.name}\n`] : []))
  assert.ok(advanced.includes('\n  exposure\n'))
  for (const name of advanced) {
    assert.equal([short.includes(name), full.includes(name)], [false, true], name)
  }
  assert.equal(
    full.split('\n').filter((line) => line.length > 80),
    [],
  )
  assert.equal(full.match(/slurm\.conf/g)?.length, 1)
})
