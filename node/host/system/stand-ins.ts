// [SYSTEM-10] Creates stand-ins for the files that are not chosen, where the recorder would not notice
// their absence. A stand-in looks up its path below `withheldDirectory`, which is a miss. Pure.

import { basename } from 'node:path'
import { withheldDirectory } from '../../../protocol/rules/jobs/platform/home-software.ts'
import type { ArchiveEntry } from './tar-entries.ts'

/** Python lists a directory, and does not look up a module that is absent from it. */
const pythonEntries = /^([\w./+-]+-packages\/([\w./+-]+\/)?\w+)(\.py|(\.[\w-]+)?\.so)?$/
const pythonSettings = /^[\w./+-]+-packages\/[\w.+-]+\.pth$/
const localPrograms = /^\/usr\/local\/s?bin\/[\w.+-]+$/

/**
 * Returns their texts by path.
 *
 * @param withheld the entries that stay although the layer has their directory
 * @param sent the layer's files and links
 */
export function standInsFor(
  withheld: readonly (readonly [string, ArchiveEntry])[],
  sent: ReadonlySet<string>,
): Map<string, string> {
  const texts = new Map<string, string>()
  for (const [path, { kind }] of withheld) {
    const [name, lookup] = [basename(path), withheldDirectory + path]
    const [, module, , suffix] = pythonEntries.exec(path) ?? []
    // The job would run the distribution's program of the same name instead.
    const hidesProgram = ['/usr/bin', '/usr/sbin', '/bin', '/sbin'].some((one) =>
      sent.has(`${one}/${name}`),
    )
    if (module !== undefined && (suffix || kind !== 'file') && name !== '__pycache__') {
      if (!sent.has(`${module}.py`)) texts.set(`${module}.py`, `open('${lookup}')\n`)
    } else if (pythonSettings.test(path))
      texts.set(path, `import os; os.path.exists('${lookup}')\n`)
    else if (localPrograms.test(path) && hidesProgram)
      texts.set(path, `#!/bin/sh\nexec ${lookup}\n`)
  }
  return texts
}
