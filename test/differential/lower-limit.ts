// Lowers the limit of files per tree, for which there is no setting. Every thread imports this file
// first, because other modules read the limit when they are loaded.

import { join } from 'node:path'
import { resultLimits } from './case.ts'

const path = join(process.env['GRIDNODE_TEST_CHECKOUT']!, 'protocol/base/limits.ts')
const { limits } = (await import(path)) as { limits: object }
Object.assign(limits, { filesPerManifest: resultLimits.files })
