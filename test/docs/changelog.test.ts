// Checks that the changelog tells administrators whether they can go back from each release, and that
// the newest release fits on one screen.

import { assert, suite } from '../harness.ts'
import { read } from './pages.ts'

const t = suite('docs/CHANGELOG.md')

t('every release states whether the previous one opens its data', () => {
  const releases = read('docs/CHANGELOG.md')
    .split(/^## /m)
    .filter((text) => /^\d/.test(text))
  const versions = releases.map((text) => /^\S+/.exec(text)![0])
  for (const [at, previous] of versions.slice(1).entries()) {
    const statement = new RegExp(`\\*\\*Downgrade:\\*\\* ${previous} (opens|does not open) `)
    assert.ok(statement.test(releases[at]!), `${versions[at]} has a statement about ${previous}`)
  }
})

t('the newest release fits on one screen, apart from its upgrade steps', () => {
  const lines = /^## [^]*?(?=\n^##)/m.exec(read('docs/CHANGELOG.md'))![0].trim().split('\n')
  assert.ok(lines.length <= 40, `it has ${lines.length} lines`)
  assert.equal(
    lines.filter((line) => line.length > 120),
    [],
  )
})
