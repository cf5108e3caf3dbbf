// Checks every page of the console in light and dark mode, on a wide screen and on a phone.

import { allLooks, checkPages } from '../browser/pictures.ts'
import { suite } from '../harness.ts'

const t = suite('screenshots of the console')

t(
  'every page is complete and legible in each color scheme and width',
  (ctx) => checkPages(ctx, allLooks),
  { timeoutSeconds: 1_700 },
)
