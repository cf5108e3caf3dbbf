// Joins with a token, in a separate process that can be killed.

import { join } from '../../../../node/site/enroll.ts'

const [directory = '', token = ''] = process.argv.slice(2)
await join({ directory, token })
