// Maps each page of docs/reference/ to the function that generates it from the program's tables.
// Register a new page here; `npm run docs` writes all pages.

import { apiPage } from './api.ts'
import { commandPages } from './commands.ts'
import { configPage } from './config.ts'
import { countersPage } from './counters.ts'
import { formatsPage } from './formats.ts'
import { httpApiPage } from './http-api.ts'
import { jobPages } from './jobs.ts'
import type { Pages } from './markdown.ts'
import { scriptsPage } from './scripts.ts'
import { staysPage } from './stays.ts'

export const referencePages: Pages = {
  'api.md': apiPage,
  ...commandPages,
  'config.md': configPage,
  'counters.md': countersPage,
  'formats.md': formatsPage,
  'http-api.md': httpApiPage,
  ...jobPages,
  'scripts.md': scriptsPage,
  'stays.md': staysPage,
}
