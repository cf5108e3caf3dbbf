// Maps each page of docs/reference/ to the function that generates it from the program's tables.
// Register a new page here; `npm run docs` writes all pages.

import { apiPage } from './api.ts'
import { commandsPage } from './commands.ts'
import { configPage } from './config.ts'
import { countersPage } from './counters.ts'
import { formatsPage } from './formats.ts'
import { httpApiPage } from './http-api.ts'
import { jobsPage } from './jobs.ts'
import { scriptsPage } from './scripts.ts'
import { staysPage } from './stays.ts'

export const referencePages: Readonly<Record<string, () => string | Promise<string>>> = {
  'api.md': apiPage,
  'commands.md': commandsPage,
  'config.md': configPage,
  'counters.md': countersPage,
  'formats.md': formatsPage,
  'http-api.md': httpApiPage,
  'jobs.md': jobsPage,
  'scripts.md': scriptsPage,
  'stays.md': staysPage,
}
