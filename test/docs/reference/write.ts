// `npm run docs`: regenerates the pages of docs/reference/.

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../pages.ts'
import { referencePages } from './pages.ts'

const folder = join(root, 'docs/reference')
mkdirSync(folder, { recursive: true })
for (const [name, make] of Object.entries(referencePages)) {
  writeFileSync(join(folder, name), await make())
  console.log(`docs/reference/${name}`)
}
