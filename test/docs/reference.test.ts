// Checks that the generated pages of docs/reference/ are up to date with the program's tables.

import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { assert, suite } from '../harness.ts'
import { read, root } from './pages.ts'
import { referencePages } from './reference/pages.ts'

const t = suite('generated pages in docs/reference')

for (const [name, make] of Object.entries(referencePages)) {
  t(`${name} is up to date with the code`, async () => {
    assert.ok(read(`docs/reference/${name}`) === await make(),
      `docs/reference/${name} is out of date: run npm run docs`)
  })
}

t('no obsolete generated page remains', () => {
  const made = readdirSync(join(root, 'docs/reference')).filter((name) =>
    /`npm run docs` (makes|generates) /.test(read(`docs/reference/${name}`)))
  assert.equal(made.toSorted(), Object.keys(referencePages).toSorted())
})
