// The pages of docs/reference/: each is made by one function from the tables that the program uses.
// A new page is a new line here; `npm run docs` writes all of them.

import { apiPage } from './api.ts'
import { commandsPage } from './commands.ts'
import { configPage } from './config.ts'
import { countersPage } from './counters.ts'
import { formatsPage } from './formats.ts'
import { scriptsPage } from './scripts.ts'

export const referencePages: Readonly<Record<string, () => string | Promise<string>>> = {
  'api.md': apiPage,
  'commands.md': commandsPage,
  'config.md': configPage,
  'counters.md': countersPage,
  'formats.md': formatsPage,
  'scripts.md': scriptsPage,
}
