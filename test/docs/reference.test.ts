// The generated pages of docs/reference/ are those that the program's tables give now.

import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { assert, suite } from '../harness.ts'
import { read, root } from './pages.ts'
import { referencePages } from './reference/pages.ts'

const t = suite('the reference')

for (const [name, make] of Object.entries(referencePages)) {
  t(`${name} is current`, async () => {
    assert.ok(read(`docs/reference/${name}`) === await make(),
      `docs/reference/${name} is out of date: run npm run docs`)
  })
}

t('no page is left that the program made and makes no more', () => {
  const made = readdirSync(join(root, 'docs/reference')).filter((name) =>
    /`npm run docs` (makes|generates) /.test(read(`docs/reference/${name}`)))
  assert.equal(made.toSorted(), Object.keys(referencePages).toSorted())
})
