// Checks that the newest release fits on one screen.

import { assert, suite } from '../harness.ts'
import { read } from './pages.ts'

const t = suite('docs/CHANGELOG.md')

t('the newest release fits on one screen, apart from its upgrade steps', () => {
  const lines = /^## [^]*?(?=\n^##)/m.exec(read('docs/CHANGELOG.md'))![0].trim().split('\n')
  assert.ok(lines.length <= 40, `it has ${lines.length} lines`)
  assert.equal(
    lines.filter((line) => line.length > 120),
    [],
  )
})
