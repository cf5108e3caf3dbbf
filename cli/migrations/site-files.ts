// Gives each login one site file. Up to version 0.3.0 it is `door.toml`. Later versions up to 0.7.0
// write `remote.toml` and a link of the former name, and prefer `door.toml` if it is a regular file.

import { renameSync } from 'node:fs'
import { join } from 'node:path'
import { loginsDirectory, siteFileIn } from '../base/site-selection.ts'
import { entriesOf, type Step } from './step.ts'

export const siteFiles: Step = {
  format: 1,
  changes: (terminal) =>
    entriesOf(loginsDirectory(terminal))
      .flatMap(({ parentPath, name }) => entriesOf(join(parentPath, name)))
      .filter((entry) => entry.name === 'door.toml' && entry.isFile())
      .map(({ parentPath, name }) => {
        const [former, current] = [join(parentPath, name), siteFileIn(parentPath)]
        // A rename keeps the file's time, which orders the logins.
        return { paths: [former, current], apply: () => renameSync(former, current) }
      }),
}
