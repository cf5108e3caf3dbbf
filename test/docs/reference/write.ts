// `npm run docs`: regenerates the pages of docs/reference/, and removes obsolete ones.

import { join } from 'node:path'
import { root } from '../pages.ts'
import { writePages } from './directory.ts'
import { referencePages } from './pages.ts'

const removed = await writePages(join(root, 'docs/reference'), referencePages)
for (const path of removed) console.log(`Removed docs/reference/${path}.`)
console.log(`Wrote ${Object.keys(referencePages).length} pages to docs/reference/.`)
