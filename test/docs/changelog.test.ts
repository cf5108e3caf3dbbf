// Checks that the changelog tells administrators whether they can go back from each release.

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
