// Removes the locks of version 0.4.0 and earlier, which are files with a pid instead of directories.

import { unlinkSync } from 'node:fs'
import { join } from 'node:path'
import { cacheDirectory, stateDirectory } from '../base/state-directory.ts'
import { entriesOf, unlessMissing, type Step } from './step.ts'

export const lockFiles: Step = {
  format: 1,
  changes: (terminal) =>
    [
      ...entriesOf(stateDirectory(terminal)).filter(({ name }) => name.startsWith('lock-')),
      ...entriesOf(join(stateDirectory(terminal), 'helpers')),
      ...entriesOf(join(cacheDirectory(terminal), 'locks')),
    ]
      .filter((entry) => entry.isFile())
      .map(({ parentPath, name }) => join(parentPath, name))
      .map((path) => ({ paths: [path], apply: () => unlessMissing(() => unlinkSync(path)) })),
}
